package shards

import (
	"encoding/json"
	"errors"
	"os"
	"path/filepath"
	"strings"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/identity"
)

// NewClient returns a client with the servers and the certificate that a worker would use, for calls such as [client.Client.SetShards].
// The caller must close it.
func (c Config) NewClient() (*client.Client, error) {
	config, err := c.clientConfig(os.Getenv)
	if err != nil {
		return nil, err
	}
	return client.New(config)
}

func (c Config) clientConfig(getenv func(string) string) (config client.Config, err error) {
	config = client.Config{Addresses: c.Servers, TLS: c.TLS, Dial: c.Dial, Logger: c.Logger, OneCluster: true}
	if c.TLS == (TLSFiles{}) && c.Dial == nil {
		config.TLS = TLSFiles{CA: getenv("WEIR_TLS_CA"), Cert: getenv("WEIR_TLS_CERT"), Key: getenv("WEIR_TLS_KEY")}
	}
	if len(c.Servers) == 0 {
		config.Addresses, err = defaultServers(getenv)
	}
	return config, err
}

// defaultServers finds the servers as the weir command does.
func defaultServers(getenv func(string) string) ([]string, error) {
	if list := getenv("WEIR_SERVERS"); list != "" {
		return strings.Fields(strings.ReplaceAll(list, ",", " ")), nil
	}
	dir := getenv("WEIR_DIR")
	if dir == "" {
		return []string{"127.0.0.1:7401", "127.0.0.1:7402", "127.0.0.1:7403"}, nil
	}
	var state struct {
		Servers []string `json:"servers"`
	}
	text, err := os.ReadFile(filepath.Join(dir, "weir-dev.json"))
	if err == nil {
		err = json.Unmarshal(text, &state)
	}
	if err != nil {
		return nil, advice.Errorf("find the servers: %w", err).
			Next("set WEIR_DIR to the directory that weir dev printed at startup")
	}
	return state.Servers, nil
}

// permanent reports whether a call will keep failing until a person changes the configuration of this process or of the cluster.
// Any other rejection, such as a full quota, may end by itself. is_permanent in the Python package must agree.
func permanent(err error) bool {
	if errors.Is(err, ErrCountMismatch) {
		return true
	}
	e, ok := errors.AsType[*client.Error](err)
	if !ok {
		return false
	}
	switch e.Reason {
	case "PERMISSION_DENIED", "WRONG_CLUSTER", "PROTOCOL_UNKNOWN", reasonFeatureLevel, fsm.ChangefeedExists.String(), fsm.GroupResized.String():
		return true
	}
	return e.Class == client.Invalid || isCertificateError(err) && e.Class == client.Rejected
}

func isCertificateError(err error) bool {
	_, ok := errors.AsType[*identity.Error](err)
	return ok
}
