package cluster

import (
	"context"
	"strconv"
	"strings"

	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/cmd/weir/internal/cli/call"
	"github.com/weir-project/weir/cmd/weir/internal/show"
)

// PolicyGroup has the subcommands of weir policy.
type PolicyGroup struct {
	call.Connection

	Get policyGet `cmd:"" help:"Show cluster-wide limits and deadlines."`
	Set policySet `cmd:"" help:"Change limits and deadlines."`
}

type policyGet struct{}

// Run shows the policy.
func (c *policyGet) Run(x *call.Call) error {
	return x.WithClient(func(ctx context.Context, api *client.Client) error {
		policy, err := api.Policy(ctx, x.Read())
		if err != nil {
			return err
		}
		return readPolicy(x, policy)
	})
}

// readPolicy prints the limits under the names that policy set takes.
func readPolicy(x *call.Call, policy *weirv1.Policy) error {
	m := policy.ProtoReflect()
	fields := m.Descriptor().Fields()
	doc, g := map[string]any{}, show.NewGrid("NAME", "VALUE")
	for i := range fields.Len() {
		f := fields.Get(i)
		doc[string(f.Name())] = m.Get(f).Interface()
		g.Add(string(f.Name()), m.Get(f).String())
	}
	return x.JSONOrTable(doc, g, "")
}

type policySet struct {
	call.Mutation

	Setting []string `arg:"" placeholder:"NAME=VALUE" help:"Settings, as named by weir policy get. Times are milliseconds of log time."`
}

// Run updates the policy.
func (c *policySet) Run(x *call.Call) error {
	policy := &weirv1.Policy{}
	var names []string
	for _, setting := range c.Setting {
		name, _, _ := strings.Cut(setting, "=")
		names = append(names, name)
		if err := setPolicy(policy, setting); err != nil {
			return err
		}
	}
	req := &weirv1.SetPolicyRequest{Policy: policy, UpdateFields: names}
	return x.Send(c.Mutation, weirv1.NewClusterClient(x).SetPolicy, req, func(_ context.Context, r *weirv1.SetPolicyResponse) error {
		return x.PrintDone(r.GetHeader(), call.Done{}, "%s set: %s", call.Count(len(c.Setting), "limit"), strings.Join(c.Setting, ", "))
	})
}

func setPolicy(policy *weirv1.Policy, setting string) error {
	name, text, given := strings.Cut(setting, "=")
	m := policy.ProtoReflect()
	f := m.Descriptor().Fields().ByName(protoreflect.Name(name))
	if !given || f == nil {
		return call.Usage("invalid setting %q", setting).Next("use NAME=VALUE with a name that weir policy get shows")
	}
	if f.Kind() == protoreflect.BoolKind {
		v, err := strconv.ParseBool(text)
		if err != nil {
			return call.Usage("%s cannot be %q", name, text).Next("use true or false")
		}
		m.Set(f, protoreflect.ValueOfBool(v))
		return nil
	}
	bits := 64
	if f.Kind() == protoreflect.Uint32Kind {
		bits = 32
	}
	v, err := strconv.ParseUint(text, 10, bits)
	if err != nil {
		return call.Usage("%s cannot be %q", name, text).Next("use a number of at most %d bits", bits)
	}
	if bits == 32 {
		m.Set(f, protoreflect.ValueOfUint32(uint32(v)))
	} else {
		m.Set(f, protoreflect.ValueOfUint64(v))
	}
	return nil
}
