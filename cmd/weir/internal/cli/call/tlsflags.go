package call

import (
	"strings"

	"github.com/alecthomas/kong"

	"github.com/weir-project/weir/internal/base/identity"
)

// TLSFlags select the credentials of a server, agent or command.
type TLSFlags struct {
	TLSCA   string `name:"tls-ca" env:"WEIR_TLS_CA" placeholder:"FILE" help:"CA bundle that verifies peers; see weir tls."`
	TLSCert string `name:"tls-cert" env:"WEIR_TLS_CERT" placeholder:"FILE" help:"Certificate to present."`
	TLSKey  string `name:"tls-key" env:"WEIR_TLS_KEY" placeholder:"FILE" help:"Private key of the certificate."`
}

// Files returns the paths that the flags name.
func (f *TLSFlags) Files() identity.Files {
	return identity.Files{CA: ExpandHome(f.TLSCA), Cert: ExpandHome(f.TLSCert), Key: ExpandHome(f.TLSKey)}
}

// ExpandHome expands "~/", which shells leave alone in --flag=~/file. Unlike kong's path type it keeps an empty value, so
// that an unset variable does not name the working directory.
func ExpandHome(path string) string {
	if strings.HasPrefix(path, "~/") {
		return kong.ExpandPath(path)
	}
	return path
}
