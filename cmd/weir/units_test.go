package main

import (
	"os"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/client"
	"github.com/weir-project/weir/raftnode"
)

func unitText(t *testing.T, role string) string {
	text, err := os.ReadFile("../../deploy/systemd/weir-" + role + ".service")
	require.NoError(t, err)
	return string(text)
}

func unitSetting(t *testing.T, role, key string) string {
	match := regexp.MustCompile("(?m)^" + key + "=(.*)$").FindStringSubmatch(unitText(t, role))
	require.NotNil(t, match, key)
	return match[1]
}

func TestSystemdRestartsOnlyTransientFaults(t *testing.T) {
	permanent := []string{strconv.Itoa((&client.Error{Class: client.Invalid}).ExitCode())}
	for cause := raftnode.FaultEntry; !strings.HasPrefix(cause.String(), "FAULT_"); cause++ {
		if cause != raftnode.FaultStore && cause != raftnode.FaultLeadership {
			permanent = append(permanent, strconv.Itoa((&raftnode.FaultError{Cause: cause}).ExitCode()))
		}
	}
	require.ElementsMatch(t, permanent, strings.Fields(unitSetting(t, "server", "RestartPreventExitStatus")))
}
