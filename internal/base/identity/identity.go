// Package identity implements Weir's mutual TLS: it issues, loads, reloads and verifies certificates.
//
// A certificate's identity is its DNS name NAME.ROLE.weir. Host names and IP addresses are not verified, so a server keeps
// its certificate when its address changes. This package only establishes who a peer is. Its callers decide what each role
// may do.
//
// An [Authority] issues certificates (authority.go). A [Store] holds one process's certificate and CA bundle (store.go),
// and performs both sides of a handshake (conn.go). verify.go has the one function that decides whether a chain is trusted.
package identity

import (
	"crypto/x509"
	"fmt"
	"net"
	"regexp"
	"slices"
)

// Role determines which methods a certificate's holder may call.
type Role string

// The roles.
const (
	Server   Role = "server"
	Agent    Role = "agent"
	Operator Role = "operator"
	Reader   Role = "reader"
	// Worker is shared by all workers of a shard group. Its name is the group's.
	Worker Role = "worker"
	// GroupOperator and GroupReader are limited to the groups that their certificate names; see groups.go.
	GroupOperator Role = "group-operator"
	GroupReader   Role = "group-reader"
)

// ServerName is an additional DNS name of every server certificate, for clients that verify a host name.
const ServerName = "server.weir"

// maxName is the state machine's limit on node names.
const maxName = 128

var dnsName = regexp.MustCompile(`^(\w[\w-]*(?:\.[\w-]+)*)\.(server|agent|operator|reader|worker|group-operator|group-reader)\.weir$`)

// Identity is the holder of a certificate.
type Identity struct {
	Name string
	Role Role
	// Groups are those of a team. A limited role has access to them. A worker has not, and only shares their quota of shards.
	Groups Groups
}

// String returns the DNS name.
func (id Identity) String() string { return id.Name + "." + string(id.Role) + ".weir" }

// Parse is the inverse of [Identity.String], which omits the groups.
func Parse(name string) (Identity, bool) {
	m := dnsName.FindStringSubmatch(name)
	if m == nil || len(m[1]) > maxName {
		return Identity{}, false
	}
	return Identity{Name: m[1], Role: Role(m[2])}, true
}

// Require returns an error unless the identity has the name and one of the roles. The first role is the usual one.
func (id Identity) Require(name string, roles ...Role) error {
	reason := ReasonWrongName
	switch {
	case !slices.Contains(roles, id.Role):
		reason = ReasonWrongRole
	case id.Name == name:
		return nil
	}
	return errorf(reason, "certificate %s cannot act as %s %q", id, roles[0], name).
		Next("use the certificate from: weir tls issue %s %s", roles[0], name)
}

// identities returns the distinct identities among a certificate's DNS names. A usable certificate has exactly one.
func identities(cert *x509.Certificate) []Identity {
	var all []Identity
	for _, name := range cert.DNSNames {
		if id, ok := Parse(name); ok && !slices.Contains(all, id) {
			all = append(all, id)
		}
	}
	for i := range all {
		all[i].Groups = groupsIn(cert)
	}
	return all
}

// IsLoopback reports whether HOST:PORT is a loopback address. It resolves no names, because DNS records can change.
func IsLoopback(address string) bool {
	host, _, _ := net.SplitHostPort(address)
	return host == "localhost" || net.ParseIP(host).IsLoopback()
}

// CheckAddress rejects a malformed address, and a non-loopback address without TLS. The error calls the address what,
// and explains how to create a certificate for self.
func CheckAddress(what, address string, self Identity, secure bool) error {
	if _, _, err := net.SplitHostPort(address); err != nil {
		return fmt.Errorf("%s is %q: it must be host:port, with an IPv6 address in brackets", what, address)
	}
	if secure || IsLoopback(address) {
		return nil
	}
	return errorf(ReasonRequired, "%s is %s", what, address).Because("only loopback addresses are allowed without TLS").
		Next("%s", self.HowToSecure())
}

// HowToSecure returns the steps that give a process of this identity its certificate.
func (id Identity) HowToSecure() string {
	return fmt.Sprintf("run `weir tls ca` once and `weir tls issue %[1]s %[2]s`, then add --tls-ca tls/ca.crt "+
		"--tls-cert tls/%[2]s.%[1]s.crt --tls-key tls/%[2]s.%[1]s.key", id.Role, id.Name)
}
