package identity

import (
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"net"
	"regexp"
	"strings"
)

var hostName = regexp.MustCompile(`^[a-z0-9][a-z0-9_-]{0,62}(\.[a-z0-9][a-z0-9_-]{0,62})*$`)

// WithHosts returns an authority whose server certificates are also valid for some host names and IP addresses. Weir ignores
// them, but a browser requires the host of its URL.
func (a *Authority) WithHosts(hosts ...string) (*Authority, error) {
	with := &Authority{bundle: a.bundle, key: a.key}
	for _, host := range hosts {
		host = strings.ToLower(host)
		ip := net.ParseIP(host)
		_, isIdentity := Parse(host)
		if isIdentity || ip.IsUnspecified() || (ip == nil && !hostName.MatchString(host)) {
			return nil, errorf(ReasonWrongName, "%q cannot be a certificate's host", host).
				Next("give the ASCII host name or the IP address in the console's URL, without scheme, brackets or port, " +
					"and not of the form NAME.ROLE.weir")
		}
		with.hosts = append(with.hosts, host)
	}
	return with, nil
}

// addHosts adds host names and IP addresses to a server's certificate. If the authority was given none, it keeps those of
// the previous certificate, so that a routine renewal does not lock browsers out.
func (a *Authority) addHosts(template *x509.Certificate, previous string) {
	hosts := a.hosts
	if len(hosts) == 0 {
		hosts = hostsOf(previous)
	}
	for _, host := range hosts {
		if ip := net.ParseIP(host); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, host)
		}
	}
}

// leafIn returns the first certificate in a file, or nil if the file is missing or has none.
func leafIn(path string) *x509.Certificate {
	f, err := readFile("", path)
	if err != nil {
		return nil
	}
	chain, err := f.certificates()
	if err != nil {
		return nil
	}
	return chain[0]
}

// hostsOf returns the hosts in a certificate file. A missing or damaged file has none.
func hostsOf(path string) (hosts []string) {
	leaf := leafIn(path)
	if leaf == nil {
		return nil
	}
	for _, name := range leaf.DNSNames {
		if _, isIdentity := Parse(name); !isIdentity && name != ServerName {
			hosts = append(hosts, name)
		}
	}
	for _, ip := range leaf.IPAddresses {
		hosts = append(hosts, ip.String())
	}
	return hosts
}

// PKCS12Encoder is supplied by the caller, because every worker links this package, and none needs a library for that format.
type PKCS12Encoder interface {
	Encode(key any, certificate *x509.Certificate, chain []*x509.Certificate, password string) ([]byte, error)
}

// WritePKCS12 writes the certificate and key as one file that browsers import, beside the certificate. The password is
// random, because the format's key derivation is too fast to protect a chosen one.
func (f Files) WritePKCS12(encoder PKCS12Encoder) (path, password string, err error) {
	c, err := f.read()
	if err != nil {
		return "", "", err
	}
	chain, key, err := keyPair(c.cert, c.key)
	if err != nil {
		return "", "", err
	}
	path, password = strings.TrimSuffix(f.Cert, ".crt")+".p12", rand.Text()
	data, err := encoder.Encode(key, chain[0], chain[1:], password)
	if err != nil {
		return "", "", fmt.Errorf("encode %s: %w", path, err)
	}
	return path, password, writeFile(path, data, 0o600, true)
}
