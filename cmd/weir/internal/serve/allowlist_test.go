package serve

import (
	"testing"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"
)

func TestWhenTheAllowlistApplies(t *testing.T) {
	for name, c := range map[string]struct {
		config           AgentConfig
		secure, enforced bool
	}{
		"loopback":      {AgentConfig{Servers: []string{"localhost:1", "[::1]:1"}}, false, false},
		"TLS":           {AgentConfig{Servers: []string{"localhost:1"}}, true, true},
		"remote server": {AgentConfig{Servers: []string{"localhost:1", "s2.example:1"}}, false, true},
		"one flag":      {AgentConfig{AllowHosts: []string{"db"}}, false, true},
	} {
		authorize, err := c.config.authorizer(c.secure, hclog.NewNullLogger())
		require.NoError(t, err)
		require.Equal(t, c.enforced, authorize != nil && authorize("sqlite:x.db") != nil, name)
	}
}
