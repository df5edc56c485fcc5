package cluster

import (
	"cmp"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"software.sslmate.com/src/go-pkcs12"

	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/identity"
)

// allowFlags restrict the sources and sinks of an agent.
type allowFlags struct {
	AllowDir  []string `sep:"none" placeholder:"DIR" help:"Let changefeeds use files under this directory; repeatable. With TLS or any --allow flag, the agent denies all others."`
	AllowHost []string `placeholder:"HOST[:PORT]" help:"Let changefeeds connect to this database host; repeatable. With TLS or any --allow flag, the agent denies all others."`
}

func (f *allowFlags) dirs() (dirs []string) {
	for _, dir := range f.AllowDir {
		dirs = append(dirs, call.ExpandHome(dir))
	}
	return dirs
}

// TLSGroup has the subcommands of weir tls.
type TLSGroup struct {
	CA     tlsCACmd     `cmd:"" name:"ca" help:"Create a certificate authority (CA), valid for ten years, or rotate it."`
	Issue  tlsIssueCmd  `cmd:"" help:"Issue or renew certificates."`
	Bundle tlsBundleCmd `cmd:"" help:"Combine CA certificates into one --tls-ca file."`

	Revoke      tlsRevokeCmd      `cmd:"" help:"Deny access to every certificate with a name, and close its connections."`
	Unrevoke    tlsUnrevokeCmd    `cmd:"" help:"Restore access to every certificate with a revoked name."`
	Revocations tlsRevocationsCmd `cmd:"" help:"List the revoked names."`
}

type tlsCACmd struct {
	Out     string `default:"tls" placeholder:"DIR" help:"Directory for ca.crt and ca.key. Default: tls."`
	Rotate  bool   `xor:"step" help:"Replace the directory's CA by a new one. ca.crt then trusts both."`
	DropOld bool   `xor:"step" help:"End a rotation: remove all CAs but the current one from ca.crt."`
}

// Run creates or rotates the CA.
func (c *tlsCACmd) Run(x *call.Call) error {
	if c.Rotate || c.DropOld {
		return c.rotate(x, call.ExpandHome(c.Out))
	}
	if _, err := identity.CreateAuthority(call.ExpandHome(c.Out), time.Now()); err != nil {
		return err
	}
	return x.PrintLine("wrote %s and %s; keep the key private, only weir tls issue needs it",
		filepath.Join(c.Out, identity.CACert), filepath.Join(c.Out, identity.CAKey))
}

func (c *tlsCACmd) rotate(x *call.Call, dir string) error {
	ca, err := identity.LoadAuthority(dir)
	if err != nil {
		return err
	}
	bundle := filepath.Join(dir, identity.CACert)
	if c.Rotate {
		if err := ca.Rotate(dir, time.Now()); err != nil {
			return err
		}
		return x.PrintLine("%s now trusts a new CA too; copy it to every host, renew all certificates, and then run: weir tls ca --drop-old", bundle)
	}
	untrusted, err := ca.DropOthers(dir)
	if err != nil {
		return err
	}
	if len(untrusted) > 0 {
		x.Note("weir: these certificates have not been renewed, and are no longer trusted: %s", strings.Join(untrusted, ", "))
	}
	return x.PrintLine("%s now trusts only the current CA; copy it to every host", bundle)
}

type tlsIssueCmd struct {
	Role     string   `arg:"" enum:"server,agent,worker,operator,reader" help:"server, agent, worker, operator or reader."`
	Names    []string `arg:"" name:"name" help:"A server's --id, an agent's --node, the group of workers, or a user's name."`
	CA       string   `name:"ca" default:"tls" placeholder:"DIR" help:"Directory of ca.crt and ca.key. Default: tls."`
	Out      string   `placeholder:"DIR" help:"Directory for NAME.ROLE.crt, NAME.ROLE.key and a copy of ca.crt. Default: that of --ca."`
	ValidFor string   `default:"365d" placeholder:"DURATION" help:"Lifetime, such as 90d or 12h. Default: 365d."`
	Force    bool     `help:"Replace existing certificates and keys."`

	Host   []string `placeholder:"HOST" help:"For a server: host name or IP address at which browsers reach the console; repeatable. Default: those of the replaced certificate."`
	Group  []string `sep:"none" placeholder:"GROUP" help:"For an operator or reader: give access only to this group; repeatable. ROLE becomes group-operator or group-reader."`
	Team   []string `sep:"none" placeholder:"GROUP" help:"For a worker: the groups of its team, whose quota of shards then applies when it creates its group; repeatable. Default: those of the replaced certificate."`
	PKCS12 bool     `name:"pkcs12" help:"For an operator or reader: also write NAME.ROLE.p12 and browser-ca.crt for browsers, and print the password."`
}

// Run issues the certificates.
func (c *tlsIssueCmd) Run(x *call.Call) error {
	lifetime, ok := parseDuration(c.ValidFor)
	if !ok || lifetime < time.Second {
		return call.Usage("--valid-for %q is invalid", c.ValidFor).Next("use 1s to 65535d, such as 90d or 12h")
	}
	switch role := identity.Role(c.Role); {
	case len(c.Host) > 0 && role != identity.Server:
		return call.Usage("--host applies only to a server's certificate").Next("omit it")
	case len(c.Team) > 0 && role != identity.Worker:
		return call.Usage("--team applies only to a worker's certificate").Next("limit an operator or reader with --group")
	case c.PKCS12 && role != identity.Operator && role != identity.Reader:
		return call.Usage("--pkcs12 applies only to an operator's or reader's certificate").Next("omit it")
	}
	ca, err := identity.LoadAuthority(call.ExpandHome(c.CA))
	if err != nil {
		return err
	}
	ca, err = ca.WithHosts(c.Host...)
	if err != nil {
		return err
	}
	out, now := call.ExpandHome(cmp.Or(c.Out, c.CA)), time.Now()
	ids, err := c.identities(out)
	if err != nil {
		return err
	}
	if err := checkStillLimited(out, ids); err != nil {
		return err
	}
	if err := ca.Issue(out, now, lifetime, c.Force, ids...); err != nil {
		return err
	}
	expiry := now.Add(lifetime)
	if ca.Expiry().Before(expiry) {
		expiry = ca.Expiry()
		x.Note("weir: the CA expires before the requested lifetime ends; rotate it before then")
	}
	if bundle := filepath.Join(out, identity.CACert); !ca.TrustedBy(bundle) {
		x.Note("weir: %s does not contain the issuing CA and was not changed; add the CA with weir tls bundle", bundle)
	}
	for _, id := range ids {
		if err := c.finish(x, id, id.FilesIn(out), expiry); err != nil {
			return err
		}
	}
	return c.writeBrowserCA(x, ca, out)
}

func (c *tlsIssueCmd) writeBrowserCA(x *call.Call, ca *identity.Authority, out string) error {
	if !c.PKCS12 && len(c.Host) == 0 {
		return nil
	}
	path, hosts, err := ca.WriteBrowserCA(out)
	if err != nil {
		return err
	}
	return x.PrintLine("wrote %s; a browser that imports it trusts the CA only for these hosts: %s", path, cmp.Or(strings.Join(hosts, ", "), "none"))
}

func (c *tlsIssueCmd) identities(out string) (ids []identity.Identity, err error) {
	role := identity.Role(c.Role)
	switch {
	case len(c.Group) == 0:
	case role == identity.Operator:
		role = identity.GroupOperator
	case role == identity.Reader:
		role = identity.GroupReader
	default:
		return nil, call.Usage("--group applies only to an operator's or reader's certificate").Next("omit it")
	}
	groups, err := splitGroups(slices.Concat(c.Group, c.Team)) // the role allows at most one of the flags
	if err != nil {
		return nil, err
	}
	for _, name := range c.Names {
		if err := fsm.CheckGroupName(name); err != nil && role == identity.Worker {
			return nil, call.Usage("a worker's certificate is named after its group, which %q cannot be", name).Because("%v", err)
		}
		id := identity.Identity{Name: name, Role: role, Groups: groups}
		if role == identity.Worker && groups == "" { // a routine renewal must not lift the quota
			id.Groups = id.IssuedGroups(out)
		}
		if !slices.Contains(ids, id) {
			ids = append(ids, id)
		}
	}
	return ids, nil
}

// splitGroups splits a flag's values, because the parser would drop an empty one. An unset variable must not yield an unlimited certificate.
func splitGroups(lists []string) (identity.Groups, error) {
	var groups []string
	for _, list := range lists {
		groups = append(groups, strings.Split(list, ",")...)
	}
	for _, group := range groups {
		if err := fsm.CheckGroupName(group); err != nil {
			return "", call.Usage("the group %q is invalid", group).Because("%v", err)
		}
	}
	return identity.NewGroups(groups...), nil
}

// checkStillLimited rejects the renewal of a team's certificate without --group, which would give the team the whole cluster.
func checkStillLimited(dir string, ids []identity.Identity) error {
	limited := map[identity.Role]identity.Role{identity.Operator: identity.GroupOperator, identity.Reader: identity.GroupReader}
	issued := func(id identity.Identity) bool {
		_, err := os.Stat(id.FilesIn(dir).Cert)
		return err == nil
	}
	for _, id := range ids {
		if team := (identity.Identity{Name: id.Name, Role: limited[id.Role]}); team.Role != "" && issued(team) && !issued(id) {
			return call.Usage("%s is limited to groups, but the new certificate would cover the whole cluster", team.FilesIn(dir).Cert).
				Next("give the groups again with --group, or delete that file to lift the limit")
		}
	}
	return nil
}

// finish reports an issued certificate, and writes its PKCS #12 file if one is requested.
func (c *tlsIssueCmd) finish(x *call.Call, id identity.Identity, files identity.Files, expiry time.Time) error {
	err := x.PrintLine("wrote %s and %s for %s, valid until %s", files.Cert, files.Key, id.String(), expiry.UTC().Format(time.RFC3339))
	if err != nil || !c.PKCS12 {
		return err
	}
	path, password, err := files.WritePKCS12(pkcs12.Modern2023)
	if err != nil {
		return err
	}
	return x.PrintLine("wrote %s; import it into the browser with the password %s", path, password)
}

type tlsBundleCmd struct {
	Files []string `arg:"" name:"file" help:"CA certificates or bundles to trust."`
	Out   string   `required:"" placeholder:"FILE" help:"Bundle to create or replace; may be one of the inputs."`
}

// Run writes the bundle.
func (c *tlsBundleCmd) Run(x *call.Call) error {
	n, err := identity.WriteBundle(call.ExpandHome(c.Out), c.Files...)
	if err != nil {
		return err
	}
	return x.PrintLine("wrote %s; trusted CAs: %d", c.Out, n)
}
