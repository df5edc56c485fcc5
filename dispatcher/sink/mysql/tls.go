package mysql

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/url"
	"os"

	driver "github.com/go-sql-driver/mysql"

	"github.com/weir-project/weir/internal/base/advice"
)

// The options that name TLS files are spelled as in the mysql client.
const (
	optionCA   = "ssl-ca"
	optionCert = "ssl-cert"
	optionKey  = "ssl-key"
)

// configureTLS applies the URI's TLS mode. It reads no file, so that a URI can be checked against an allowlist first.
func configureTLS(c *driver.Config, host string, options url.Values) error {
	hasCA, hasCert, hasKey := options.Get(optionCA) != "", options.Get(optionCert) != "", options.Get(optionKey) != ""
	mode := options.Get("tls")
	if hasCA || hasCert {
		mode = cmp.Or(mode, "true")
	}
	switch {
	case len(options["tls"]) > 1:
		return errors.New("tls is given more than once")
	case hasCert != hasKey:
		return errors.New("ssl-cert and ssl-key must be given together")
	case hasCA && mode != "true" && mode != "verify-ca":
		return advice.Errorf("tls=%s does not verify the server against ssl-ca", mode).Next("use tls=true")
	case hasCert && (mode == "false" || mode == "preferred"):
		return advice.Errorf("tls=%s may connect without the client certificate", mode).Next("use tls=true")
	case !hasCA && mode == "verify-ca":
		return errors.New("tls=verify-ca needs ssl-ca, or any public certificate would be accepted")
	}
	config := &tls.Config{ServerName: host, MinVersion: tls.VersionTLS12}
	switch mode {
	case "", "false":
		return nil
	case "true":
	case "verify-ca":
		config.InsecureSkipVerify = true //nolint:gosec // VerifyConnection checks the chain
		config.VerifyConnection = func(state tls.ConnectionState) error { return verifyChain(state.PeerCertificates, config.RootCAs) }
	case "skip-verify", "preferred":
		config.InsecureSkipVerify = true //nolint:gosec // the URI asks for it by name
		c.AllowFallbackToPlaintext = mode == "preferred"
	default:
		return errors.New("tls must be true, false, verify-ca, skip-verify or preferred")
	}
	c.TLS = config
	return nil
}

// verifyChain verifies a server's certificate against the roots, but not its host name. The certificates that MySQL
// generates by itself contain none.
func verifyChain(chain []*x509.Certificate, roots *x509.CertPool) error {
	intermediates := x509.NewCertPool()
	for _, certificate := range chain[1:] { // a TLS client rejects an empty chain
		intermediates.AddCert(certificate)
	}
	if _, err := chain[0].Verify(x509.VerifyOptions{Roots: roots, Intermediates: intermediates}); err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return nil
}

// loadTLSFiles completes the configuration that configureTLS has made.
func loadTLSFiles(config *tls.Config, options url.Values) error {
	if file := options.Get(optionCA); file != "" {
		pem, err := os.ReadFile(file)
		if err != nil {
			return fmt.Errorf("ssl-ca cannot be read (%w)", err)
		}
		config.RootCAs = x509.NewCertPool()
		if !config.RootCAs.AppendCertsFromPEM(pem) {
			return fmt.Errorf("ssl-ca %s contains no PEM certificate", file)
		}
	}
	if options.Get(optionCert) == "" {
		return nil
	}
	// Each connection reads the files again, so a renewed certificate needs no restart.
	config.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		certificate, err := tls.LoadX509KeyPair(options.Get(optionCert), options.Get(optionKey))
		if err != nil {
			return nil, fmt.Errorf("ssl-cert and ssl-key cannot be loaded (%w)", err)
		}
		return &certificate, nil
	}
	_, err := config.GetClientCertificate(nil)
	return err
}
