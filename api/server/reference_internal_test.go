package server

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/reflect/protoreflect"

	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/testing/doctest"
)

func TestReferenceOfPolicy(t *testing.T) {
	source, err := os.ReadFile("../proto/weir/v1/cluster.proto")
	require.NoError(t, err)
	_, message, _ := strings.Cut(string(source), "\nmessage Policy {")
	message, _, _ = strings.Cut(message, "\n}")
	fields := regexp.MustCompile(`((?:  // .*\n)+)  [a-z0-9 ]+ (\w+) = `).FindAllStringSubmatch(message, -1)
	defaults := policyToProto(fsm.DefaultPolicy()).ProtoReflect()
	require.Len(t, fields, defaults.Descriptor().Fields().Len(), "every field of Policy needs a comment")

	page := "`weir policy get` shows these settings of the whole cluster, and `weir policy set NAME=VALUE...` changes them. " +
		"Times are milliseconds of [log time](glossary.md).\n" + doctest.Heading("setting", "default", "meaning")
	for _, field := range fields {
		value := defaults.Get(defaults.Descriptor().Fields().ByName(protoreflect.Name(field[2])))
		page += doctest.Row("`"+field[2]+"`", value.String(), doctest.Prose(strings.TrimSpace(strings.ReplaceAll(field[1], "  // ", ""))))
	}
	doctest.RequireGenerated(t, "../../docs/reference/policy.md", "Policy", page)
}
