package identity

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"
)

// The files of a CA directory.
const (
	CACert = "ca.crt"
	CAKey  = "ca.key"
)

const (
	caLifetime = 10 * 365 * 24 * time.Hour
	// backdate lets machines whose clocks are behind use a new certificate.
	backdate = time.Hour
	// maxCommonName is the limit of RFC 5280.
	maxCommonName = 64
)

// Authority issues certificates.
type Authority struct {
	bundle []*x509.Certificate // the signing certificate first
	key    crypto.Signer
	hosts  []string // see WithHosts
}

// CreateAuthority writes a new CA to dir. It never replaces an existing one.
func CreateAuthority(dir string, now time.Time) (*Authority, error) {
	files := Files{Cert: filepath.Join(dir, CACert), Key: filepath.Join(dir, CAKey)}
	const remedy = "a CA is never overwritten: issue certificates from it with `weir tls issue`, replace it with --rotate, or choose another --out"
	if err := files.checkAbsent(remedy); err != nil {
		return nil, err
	}
	cert, key, err := generateAuthority(now)
	if err != nil {
		return nil, err
	}
	return &Authority{bundle: []*x509.Certificate{cert}, key: key}, files.write(cert, key, false)
}

func generateAuthority(now time.Time) (*x509.Certificate, crypto.Signer, error) {
	return generate(&x509.Certificate{
		Subject:   pkix.Name{CommonName: "Weir CA " + rand.Text()[:8]}, // tells CAs apart in error messages
		NotBefore: now.Add(-backdate), NotAfter: now.Add(caLifetime),
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}, nil)
}

// LoadAuthority reads the CA in dir.
func LoadAuthority(dir string) (*Authority, error) {
	certFile, err := readFile("", filepath.Join(dir, CACert))
	if err != nil {
		return nil, err
	}
	keyFile, err := readFile("", filepath.Join(dir, CAKey))
	if err != nil {
		return nil, err
	}
	if _, err := certFile.authorities(); err != nil {
		return nil, err
	}
	bundle, key, err := keyPair(certFile, keyFile)
	if err != nil {
		return nil, err
	}
	return &Authority{bundle: bundle, key: key}, nil
}

// Expiry returns when the CA, and with it every certificate that it issued, stops being valid.
func (a *Authority) Expiry() time.Time { return a.bundle[0].NotAfter }

// FilesIn returns the paths that [Authority.Issue] writes for the identity.
func (id Identity) FilesIn(dir string) Files {
	base := filepath.Join(dir, id.Name+"."+string(id.Role))
	return Files{CA: filepath.Join(dir, CACert), Cert: base + ".crt", Key: base + ".key"}
}

// Issue writes a certificate and key for each identity to dir, and the CA bundle unless dir has one. It checks all names
// before it writes anything.
func (a *Authority) Issue(dir string, now time.Time, validFor time.Duration, replace bool, ids ...Identity) error {
	if err := checkDates(a.bundle[0], fmt.Sprintf("the CA %q", a.bundle[0].Subject), replaceCA, now); err != nil {
		return err
	}
	for _, id := range ids {
		if err := id.check(); err != nil {
			return err
		}
		if err := id.FilesIn(dir).checkAbsent("add --force to renew the certificate"); err != nil && !replace {
			return err
		}
	}
	for _, id := range ids {
		template := &x509.Certificate{
			Subject: pkix.Name{CommonName: fmt.Sprintf("%.*s", maxCommonName, id)}, DNSNames: id.dnsNames(),
			NotBefore: now.Add(-backdate), NotAfter: now.Add(validFor), BasicConstraintsValid: true,
			KeyUsage: x509.KeyUsageDigitalSignature, ExtKeyUsage: []x509.ExtKeyUsage{x509.ExtKeyUsageClientAuth},
		}
		if id.Role == Server {
			template.DNSNames = append(template.DNSNames, ServerName)
			a.addHosts(template, id.FilesIn(dir).Cert)
		}
		if id.Role == Server || id.Role == Agent { // an agent serves its metrics
			template.ExtKeyUsage = append(template.ExtKeyUsage, x509.ExtKeyUsageServerAuth)
		}
		cert, key, err := generate(template, a)
		if err != nil {
			return err
		}
		if err := id.FilesIn(dir).write(cert, key, replace); err != nil {
			return err
		}
	}
	if err := writeFile(filepath.Join(dir, CACert), encodeCertificates(a.bundle...), 0o644, false); !errors.Is(err, os.ErrExist) {
		return err
	}
	return nil
}

func (id Identity) check() error {
	if _, ok := Parse(id.String()); !ok {
		return errorf(ReasonWrongName, "%q cannot be part of a DNS name", id.Name).
			Next("use up to %d ASCII letters, digits, hyphens, underscores and inner dots", maxName)
	}
	return id.checkGroups()
}

// TrustedBy reports whether the bundle at path contains this CA.
func (a *Authority) TrustedBy(path string) bool {
	certs, _ := readBundle(path)
	return slices.ContainsFunc(certs, a.bundle[0].Equal)
}

func readBundle(path string) ([]*x509.Certificate, error) {
	f, err := readFile("", path)
	if err != nil {
		return nil, err
	}
	return f.authorities()
}

// WriteBundle atomically writes the distinct CAs of the input files to out, and returns their number. It replaces only a
// CA bundle, and never removes a CA's certificate from that CA's own directory.
func WriteBundle(out string, inputs ...string) (int, error) {
	var bundle []*x509.Certificate
	for _, path := range inputs {
		certs, err := readBundle(path)
		if err != nil {
			return 0, err
		}
		for _, cert := range certs {
			if !slices.ContainsFunc(bundle, cert.Equal) {
				bundle = append(bundle, cert)
			}
		}
	}
	if _, err := readBundle(out); err != nil && exists(out) {
		return 0, errorf(ReasonFileExists, "%s exists and is not a CA bundle", out).Next("choose another --out")
	}
	if a, err := LoadAuthority(filepath.Dir(out)); err == nil && filepath.Base(out) == CACert &&
		!slices.ContainsFunc(bundle, a.bundle[0].Equal) {
		return 0, errorf(ReasonFileExists, "%s belongs to the %s beside it, and a CA is never overwritten", out, CAKey).
			Next("move that key away or choose another --out")
	}
	return len(bundle), writeFile(out, encodeCertificates(bundle...), 0o644, true)
}

// generate creates a key and its certificate, which is self-signed if issuer is nil.
func generate(template *x509.Certificate, issuer *Authority) (*x509.Certificate, crypto.Signer, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, nil, fmt.Errorf("generate a key: %w", err)
	}
	if issuer == nil {
		issuer = &Authority{bundle: []*x509.Certificate{template}, key: key}
	}
	der, err := x509.CreateCertificate(rand.Reader, template, issuer.bundle[0], key.Public(), issuer.key)
	if err != nil {
		return nil, nil, fmt.Errorf("sign the certificate: %w", err)
	}
	cert, err := x509.ParseCertificate(der)
	return cert, key, err
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

func (f Files) checkAbsent(remedy string) error {
	for _, path := range []string{f.Cert, f.Key} {
		if exists(path) {
			return errorf(ReasonFileExists, "%s already exists", path).Next("%s", remedy)
		}
	}
	return nil
}

func (f Files) write(cert *x509.Certificate, key crypto.Signer, replace bool) error {
	if err := writeKey(f.Key, key, replace); err != nil {
		return err
	}
	return writeFile(f.Cert, encodeCertificates(cert), 0o644, replace)
}

func writeKey(path string, key crypto.Signer, replace bool) error {
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return fmt.Errorf("encode the key: %w", err)
	}
	return writeFile(path, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der}), 0o600, replace)
}

// writeFile replaces a file atomically or, without replace, creates it exclusively.
func writeFile(path string, data []byte, mode os.FileMode, replace bool) error {
	if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil { //nolint:gosec // keys have their own mode
		return err
	}
	target := path
	if replace {
		target += "." + rand.Text() + ".tmp"
	}
	f, err := os.OpenFile(target, os.O_WRONLY|os.O_CREATE|os.O_EXCL, mode)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	err = errors.Join(err, f.Sync(), f.Close())
	if err == nil && replace {
		err = os.Rename(target, path)
	}
	if err != nil {
		_ = os.Remove(target)
	}
	return err
}
