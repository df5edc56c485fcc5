package identity

import (
	"bytes"
	"cmp"
	"crypto"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"os"
	"regexp"
	"slices"
	"strings"

	"golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"

	"github.com/weir-project/weir/internal/base/advice"
)

const maxFileSize = 4 << 20

// file is the content of a certificate or key file.
type file struct {
	name string // for errors: the path, after its flag if it has one
	data string
}

// keyMaterial matches PEM and Base64. An environment variable often gets a key itself instead of its path, and no error may quote that.
var keyMaterial = regexp.MustCompile(`-----|^[A-Za-z0-9+][A-Za-z0-9+/]{59}`)

func readFile(flag, path string) (file, error) {
	f := file{name: strings.TrimSpace(flag + " " + path)}
	var data []byte
	r, err := os.Open(path)
	if err == nil {
		data, err = io.ReadAll(io.LimitReader(r, maxFileSize))
		_ = r.Close()
	}
	if err != nil && keyMaterial.MatchString(path) {
		return file{name: flag}, file{name: cmp.Or(flag, "the file name")}.invalid("holds the contents of a file").
			Next("give the file's path instead")
	}
	if err != nil {
		return f, f.invalid(fmt.Sprintf("cannot be read (%s)", err.Error())).
			Next("check the path and its permissions, or create it with `weir tls ca` and `weir tls issue`")
	}
	f.data = string(data)
	return f, nil
}

func (f file) invalid(why string) *advice.Error {
	return errorf(ReasonFileInvalid, "%s %s", f.name, why)
}

// blocks returns the PEM blocks whose type ends in kind, or the whole file if it is not PEM. Package pem skips a damaged block, which
// would drop a CA from a half-written bundle, so the blocks are counted.
func (f file) blocks(kind string) ([][]byte, error) {
	text, _, err := transform.String(unicode.BOMOverride(transform.Nop), f.data)
	if err != nil || !strings.Contains(text, "-----BEGIN") {
		return [][]byte{[]byte(f.data)}, nil //nolint:nilerr // the caller reports that it is not DER either
	}
	if strings.Contains(text, "BEGIN ENCRYPTED") || strings.Contains(text, "4,ENCRYPTED") {
		return nil, f.invalid("contains an encrypted key").
			Next("decrypt it with: openssl pkey -in ENCRYPTED.key -out PLAIN.key")
	}
	var types []string
	var blocks [][]byte
	for block, rest := pem.Decode([]byte(text)); block != nil; block, rest = pem.Decode(rest) {
		types = append(types, block.Type)
		if strings.HasSuffix(block.Type, kind) {
			blocks = append(blocks, block.Bytes)
		}
	}
	if len(types) != strings.Count(text, "-----BEGIN") || len(types) != strings.Count(text, "-----END") {
		return nil, f.invalid("has an incomplete or damaged PEM block").
			Next("copy the file again, with its line breaks and without indentation; each BEGIN and END needs a line of its own")
	}
	if len(blocks) == 0 {
		return nil, f.invalid(fmt.Sprintf("contains a PEM block of type %s but no %s", types[0], kind)).
			Next("%s", checkFlags)
	}
	return blocks, nil
}

const (
	checkFlags = "pass ca.crt as --tls-ca, NAME.ROLE.crt as --tls-cert and NAME.ROLE.key as --tls-key"
	convert    = "copy the file again or, if it is PKCS #12, convert it with: openssl pkcs12 -nodes -in FILE"
)

// certificates returns at least one certificate.
func (f file) certificates() ([]*x509.Certificate, error) {
	blocks, err := f.blocks("CERTIFICATE")
	if err != nil {
		return nil, err
	}
	certs, err := x509.ParseCertificates(bytes.Join(blocks, nil))
	if err != nil {
		return nil, f.invalid(fmt.Sprintf("is not a PEM or DER certificate (%s)", err.Error())).Next("%s", convert)
	}
	if len(certs) == 0 {
		return nil, f.invalid("is empty").Next("copy the file again")
	}
	return certs, nil
}

// authorities returns the certificates of a CA bundle.
func (f file) authorities() ([]*x509.Certificate, error) {
	certs, err := f.certificates()
	for _, cert := range certs {
		if !cert.IsCA && cert.Version >= 3 { // certificates before X.509 version 3 cannot say that they are CAs
			return nil, f.invalid(fmt.Sprintf("contains %s, which is not a CA", describe(cert))).Next("%s", checkFlags)
		}
	}
	return certs, err
}

func (f file) key() (crypto.Signer, error) {
	blocks, err := f.blocks("PRIVATE KEY")
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKCS8PrivateKey(blocks[0])
	if err != nil {
		key, err = x509.ParseECPrivateKey(blocks[0])
	}
	if err != nil {
		key, err = x509.ParsePKCS1PrivateKey(blocks[0])
	}
	if signer, ok := key.(crypto.Signer); ok && err == nil {
		return signer, nil
	}
	return nil, f.invalid("is not an unencrypted RSA, ECDSA or Ed25519 private key in PEM or DER").Next("%s", convert)
}

// keyPair returns a key and the certificates of certFile, with the key's own certificate first.
func keyPair(certFile, keyFile file) ([]*x509.Certificate, crypto.Signer, error) {
	certs, err := certFile.certificates()
	if err != nil {
		return nil, nil, err
	}
	key, err := keyFile.key()
	if err != nil {
		return nil, nil, err
	}
	i := slices.IndexFunc(certs, func(c *x509.Certificate) bool {
		public, ok := c.PublicKey.(interface{ Equal(crypto.PublicKey) bool })
		return ok && public.Equal(key.Public())
	})
	if i < 0 {
		return nil, nil, keyFile.invalid(fmt.Sprintf("is not the key of %s in %s", describe(certs[0]), certFile.name)).
			Next("use the two files that were issued together")
	}
	certs[0], certs[i] = certs[i], certs[0]
	return certs, key, nil
}

func encodeCertificates(certs ...*x509.Certificate) []byte {
	var out []byte
	for _, cert := range certs {
		out = append(out, pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: cert.Raw})...)
	}
	return out
}
