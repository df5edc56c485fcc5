package identity

import (
	"crypto/x509"
	"os"
	"path/filepath"
	"time"
)

// A CA is rotated within its directory, because a renewal reads the certificate that it replaces. In an empty directory, a team's
// certificate would lose its limit, a worker's its quota, and a server's its hosts.

// Rotate replaces the key in the CA's directory by that of a new CA, and adds the new CA to the bundle there.
func (a *Authority) Rotate(dir string, now time.Time) error {
	cert, key, err := generateAuthority(now)
	if err != nil {
		return err
	}
	// The bundle comes first, so that it contains the key's certificate even after a crash.
	if err := writeFile(filepath.Join(dir, CACert), encodeCertificates(append([]*x509.Certificate{cert}, a.bundle...)...), 0o644, true); err != nil {
		return err
	}
	return writeKey(filepath.Join(dir, CAKey), key, true)
}

// DropOthers reduces the bundle in the CA's directory to the CA itself. It returns the certificates there that are no longer trusted.
func (a *Authority) DropOthers(dir string) (untrusted []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	for _, entry := range entries {
		path := filepath.Join(dir, entry.Name())
		if leaf := leafIn(path); leaf != nil && len(identities(leaf)) > 0 && leaf.CheckSignatureFrom(a.bundle[0]) != nil {
			untrusted = append(untrusted, path)
		}
	}
	return untrusted, writeFile(filepath.Join(dir, CACert), encodeCertificates(a.bundle[0]), 0o644, true)
}
