package identity

import (
	"crypto/rand"
	"crypto/x509"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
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

// BrowserCA is the file of a CA directory that browsers import.
const BrowserCA = "browser-ca.crt"

// WriteBrowserCA writes a copy of the CA's certificate that is valid only for the hosts of the servers' certificates in dir.
//
// A browser that trusted ca.crt would accept any site from whoever has ca.key. The CA itself cannot have name constraints, because the
// hosts are not known when it is created. A certificate with the same subject and key verifies the same signatures, and can have them.
func (a *Authority) WriteBrowserCA(dir string) (path string, hosts []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return "", nil, err
	}
	for _, entry := range entries {
		if strings.HasSuffix(entry.Name(), "."+string(Server)+".crt") {
			hosts = append(hosts, hostsOf(filepath.Join(dir, entry.Name()))...)
		}
	}
	hosts = slices.Compact(slices.Sorted(slices.Values(hosts)))
	ca := a.bundle[0]
	template := &x509.Certificate{
		RawSubject: ca.RawSubject, SubjectKeyId: ca.SubjectKeyId, NotBefore: ca.NotBefore, NotAfter: ca.NotAfter,
		IsCA: true, BasicConstraintsValid: true, MaxPathLenZero: true, KeyUsage: x509.KeyUsageCertSign,
	}
	constrain(template, hosts)
	der, err := x509.CreateCertificate(rand.Reader, template, template, a.key.Public(), a.key)
	if err != nil {
		return "", nil, fmt.Errorf("sign the CA's certificate for browsers: %w", err)
	}
	path = filepath.Join(dir, BrowserCA)
	return path, hosts, writeFile(path, encodeCertificates(&x509.Certificate{Raw: der}), 0o644, true)
}

// constrain limits a CA to some hosts, and to Weir's own names, which every server's certificate has too.
func constrain(ca *x509.Certificate, hosts []string) {
	ca.PermittedDNSDomainsCritical = true
	ca.PermittedDNSDomains = []string{"weir"}
	for _, host := range hosts {
		if ip, err := netip.ParseAddr(host); err == nil {
			ca.PermittedIPRanges = append(ca.PermittedIPRanges, &net.IPNet{IP: ip.AsSlice(), Mask: net.CIDRMask(ip.BitLen(), ip.BitLen())})
		} else {
			ca.PermittedDNSDomains = append(ca.PermittedDNSDomains, host)
		}
	}
	if len(ca.PermittedIPRanges) == 0 { // a kind of name without any constraint is unrestricted
		ca.ExcludedIPRanges = []*net.IPNet{
			{IP: net.IPv4zero.To4(), Mask: net.CIDRMask(0, 32)}, {IP: net.IPv6zero, Mask: net.CIDRMask(0, 128)},
		}
	}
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
