//go:build nightly

package operations

import (
	"context"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

func TestThreeMachines(t *testing.T) {
	t.Parallel()
	isolated(t, threeMachines)
}

func threeMachines(t *testing.T) {
	s, example := newSite(t), readPage(t, examplePage, true)
	sink := startPostgres(t).create("shop")
	s.run(example...)
	s.requireRan(example)
	verifyShop(t, sink)

	var list struct{ Dispatchers []struct{ Node string } }
	s.query(t, "dispatcher list", &list)
	busy := map[string]bool{}
	for _, d := range list.Dispatchers {
		busy[d.Node] = true
	}
	delete(busy, "")
	count(t, "machines that run dispatchers", len(busy), 3)

	for _, host := range founders {
		keys := s.sh("cd ../" + host + "; grep -rlI 'PRIVATE KEY' . | sort | xargs stat -c '%a %n'")
		require.Equal(t, "600 ./etc/weir/"+host+".agent.key\n600 ./etc/weir/"+host+".server.key", keys)
	}
	output, err := s.try("env -u WEIR_TLS_CA -u WEIR_TLS_CERT -u WEIR_TLS_KEY weir cluster status --timeout 2s")
	require.Error(t, err, "a client without a certificate was served: %s", output)
	s.verifyPlaintextIsRejected()
}

func (s *site) verifyPlaintextIsRejected() {
	const loopback = "server --plaintext --id s4 --peer s4=127.0.0.1:7421=127.0.0.1:7401 "
	s.sh("scp bin/weir root@s4:/usr/local/bin/")
	rejected := 0
	for _, command := range []string{
		"server --plaintext --id s4 --peer s4=192.0.2.4:7421=192.0.2.4:7401",
		loopback + "--raft 0.0.0.0:7421",
		loopback + "--grpc 0.0.0.0:7401",
		loopback + "--metrics 192.0.2.4:7441",
		"agent --node s4 --servers 127.0.0.1:7401 --metrics 192.0.2.4:7441",
	} {
		output, err := s.try("ssh root@s4 timeout 60 weir " + command + " --data data")
		require.Regexp(s.t, "^exit status [12]$", err, "%s: %s", command, output)
		require.Contains(s.t, output, "TLS_REQUIRED", command)
		require.Contains(s.t, output, "weir tls ca", command)
		require.Contains(s.t, output, "weir tls issue "+strings.Fields(command)[0], command)
		rejected++
	}
	// An agent that only dials is rejected by the server, and keeps retrying.
	s.sh("ssh root@s4 weir agent --node s4 --servers 192.0.2.1:7401 --data agent &>../plaintext.log &")
	eventually(s.t, func(_ context.Context, t *assert.CollectT) {
		require.Regexp(t, "registration failed.*TLS_REQUIRED.*weir tls issue", readFile(t, workPath("plaintext.log")))
	})
	count(s.t, "non-loopback addresses rejected without certificates", rejected, 5)
}
