package identity

import (
	"crypto/x509"
	"fmt"
	"regexp"
	"slices"
	"strings"
)

// A team's certificate has a limited role, and one further DNS name GROUP.group.weir for each of its groups. The limit is a role of its
// own because servers up to release 0.4.0 ignore further names: they would give a limited operator full access. As it is, they find no
// identity in the certificate, and reject it.

// MaxGroups bounds the groups of one certificate, which a follower sends along with each forwarded call.
const MaxGroups = 200

const groupSuffix = ".group.weir"

var groupLabel = regexp.MustCompile(`^[a-z0-9_-]{1,63}$`)

// Groups is a set of group names, sorted and separated by commas. It is a string so that identities can be compared.
type Groups string

// NewGroups returns the set of the given names.
func NewGroups(names ...string) Groups {
	return Groups(strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ","))
}

// All returns the names in order.
func (g Groups) All() []string {
	return strings.FieldsFunc(string(g), func(r rune) bool { return r == ',' })
}

// Limited reports whether the role applies only to the groups that a certificate names.
func (r Role) Limited() bool { return r != r.Unlimited() }

// Unlimited returns the role that has a limited role's rights in the whole cluster. It returns any other role unchanged.
func (r Role) Unlimited() Role { return Role(strings.TrimPrefix(string(r), "group-")) }

// IssueCommand returns the command that issues the identity's certificate.
func (id Identity) IssueCommand() string {
	command := fmt.Sprintf("weir tls issue %s %s", id.Role.Unlimited(), id.Name)
	switch {
	case id.Role.Limited():
		command += " --group " + string(id.Groups)
	case id.Role == Worker && id.Groups != "":
		command += " --team " + string(id.Groups)
	}
	return command
}

func (id Identity) dnsNames() []string {
	names := []string{id.String()}
	for _, group := range id.Groups.All() {
		names = append(names, group+groupSuffix)
	}
	return names
}

func groupsIn(cert *x509.Certificate) Groups {
	var names []string
	for _, name := range cert.DNSNames {
		if group, ok := strings.CutSuffix(name, groupSuffix); ok {
			names = append(names, strings.ReplaceAll(group, ",", "?")) // one name must not become two
		}
	}
	return NewGroups(names...)
}

// checkGroups also rejects groups beside an unlimited role, whose issuer would wrongly believe the certificate to be limited.
func (id Identity) checkGroups() error {
	groups := id.Groups.All()
	invalid := slices.ContainsFunc(groups, func(group string) bool { return !groupLabel.MatchString(group) })
	fitsRole := id.Role == Worker || id.Role.Limited() == (len(groups) > 0)
	if fitsRole && len(groups) <= MaxGroups && !invalid {
		return nil
	}
	return errorf(ReasonWrongName, "certificate %s cannot have the groups %.200q", id, id.Groups).
		Because("the roles %s and %s need 1 to %d DNS names GROUP%s, and of the other roles only a worker may have any",
			GroupOperator, GroupReader, MaxGroups, groupSuffix).
		Next("create one with: weir tls issue operator NAME --group GROUP")
}

// IssuedGroups returns the groups of the identity's certificate in a directory. A missing or damaged file has none.
func (id Identity) IssuedGroups(dir string) Groups {
	return groupsIn(&x509.Certificate{DNSNames: hostsOf(id.FilesIn(dir).Cert)})
}
