package call

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"os"
	"slices"
	"time"

	"github.com/weir-project/weir/internal/base/identity"
)

// PackagedCertificates is the directory in which the .deb and .rpm create the certificates of a cluster on loopback.
const PackagedCertificates = "/etc/weir/tls"

// PackagedAdministrator returns the files of the package's operator, whose key only root can read.
func PackagedAdministrator(dir string) identity.Files {
	return identity.Identity{Name: "admin", Role: identity.Operator}.FilesIn(dir)
}

// UsePackagedCertificate lets root administer the package's server without any flags.
func (c *Connection) UsePackagedCertificate(ctx context.Context, dir string) {
	if dir == "" || c.Dir != "" || c.TLSFlags != (TLSFlags{}) {
		return
	}
	addresses, err := c.Addresses()
	if err != nil || slices.ContainsFunc(addresses, func(a string) bool { return !identity.IsLoopback(a) }) {
		return
	}
	files := PackagedAdministrator(dir)
	if tryToRead(files.Key) == nil && !servesPlaintext(ctx, addresses, files) {
		c.TLSFlags = TLSFlags{TLSCA: files.CA, TLSCert: files.Cert, TLSKey: files.Key}
	}
}

// servesPlaintext reports whether the first server that can be reached has no TLS. That is how `weir dev` differs from the
// package's server, whose port it shares.
func servesPlaintext(ctx context.Context, addresses []string, files identity.Files) bool {
	store, err := identity.Open(files, nil)
	if err != nil {
		return false // the command reports it when it connects
	}
	defer store.Close()
	ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	for _, address := range addresses {
		conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			continue
		}
		_, err = store.Connect(ctx, conn, "h2")
		_ = conn.Close() // the handshake was all that was needed
		e, ok := errors.AsType[*identity.Error](err)
		return ok && e.Reason == identity.ReasonNotEnabled
	}
	return false
}

// needsRoot reports whether the package has created an administrator's key that this user cannot read.
func needsRoot(dir string) bool {
	return dir != "" && errors.Is(tryToRead(PackagedAdministrator(dir).Key), fs.ErrPermission)
}

func tryToRead(path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	return f.Close()
}
