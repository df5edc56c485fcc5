package mysql

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/dispatcher/internal/sinktest"
)

func TestURIs(t *testing.T) {
	for uri, text := range map[string]string{
		"sqlite:x": "does not begin with mysql://", "mysql://u@h": "missing database", "mysql://u@h/d?speed=1": `option "speed" is unknown`,
		"mysql://u:secret@h/d": "it contains a password, and URIs are replicated and displayed; remove it and put it in the option file",
		"mysql://h/d":          "missing user", "mysql://u@a,b/d": "more than one host", "mysql://u@h/d?tls=perhaps": "tls must be",
		"mysql://u@h/d?ledger=perhaps": "true or false",
	} {
		err := CheckURI(uri)
		require.Equal(t, replica.ReasonInvalidSink, sinktest.Stop(t, err).Reason, uri)
		require.ErrorContains(t, err, text)
		require.NotContains(t, err.Error(), "secret")
	}
	for uri, address := range map[string]string{
		"mysql://u@h/d": "h:3306", "mysql://u@h:1/d": "h:1", "mysql://u@[::1]/d": "[::1]:3306", "mysql://u@[::1]:2/d?option-file=/x": "[::1]:2",
	} {
		loc, err := parse(uri)
		require.NoError(t, err)
		require.Equal(t, address, loc.config.Addr)
	}
	_, err := parseURI("mysql://u@h/d?option-file=/nothing")
	require.ErrorContains(t, err, "option file cannot be read")
}
