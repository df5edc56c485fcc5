package database

import (
	"context"
	"fmt"
	"os/exec"
	"strconv"
	"strings"
)

// pluginList is the setting that lists the libraries that may decode the WAL. It came with PostgreSQL 15.19 and the minor
// releases of the same date. Earlier servers allow any library, and refuse to start with a setting that they do not know, so
// postgresRun asks the server first.
const pluginList = "output_plugin_libraries"

// postgresInstall returns the arguments that initialize the data directory.
func postgresInstall(data string) []string {
	return []string{"-D", data, "-U", account, "--auth=trust", "--no-sync", "--no-instructions", "--encoding=UTF8", "--locale=C"}
}

func postgresRun(ctx context.Context, kind Kind, program, data string, port int, durable, crashable bool) ([]string, error) {
	settings := []string{
		"listen_addresses=127.0.0.1",
		"unix_socket_directories=",
		"max_connections=300",
		"max_prepared_transactions=20",
		"jit=off",
		"log_line_prefix=%m [%p] ",
	}
	if !durable {
		settings = append(settings, "shared_buffers=32MB")
	}
	if !durable && !crashable {
		settings = append(settings, "fsync=off", "full_page_writes=off")
	}
	if kind != PostgreSQL {
		settings = append(settings, "wal_level=logical", "max_replication_slots=200", "max_wal_senders=200")
		known, err := exec.CommandContext(ctx, program, "--describe-config").Output()
		if err != nil {
			return nil, fmt.Errorf("read the settings of %s: %w", program, err)
		}
		if strings.Contains(string(known), pluginList) {
			settings = append(settings, pluginList+"=pgoutput,test_decoding,wal2json")
		}
	} else if !crashable {
		settings = append(settings, "wal_level=minimal", "max_wal_senders=0")
	}
	args := []string{"-D", data, "-p", strconv.Itoa(port)}
	for _, s := range settings {
		args = append(args, "-c", s)
	}
	return args, nil
}
