package database

import (
	"path/filepath"
	"strconv"
)

// privateTmpdir keeps servers apart. MariaDB deletes all temporary tables in its tmpdir when it starts, which crashes another
// server that has just created one there.
func privateTmpdir(data string) string { return "--tmpdir=" + filepath.Dir(data) }

// mariadbInstall returns the arguments that initialize the data directory.
func mariadbInstall(data string) []string {
	return []string{
		"--no-defaults", "--datadir=" + data, "--auth-root-authentication-method=normal", "--skip-test-db",
		"--innodb-log-file-size=16M", "--innodb-flush-method=nosync", privateTmpdir(data),
	}
}

// mariadbAccounts is the server's init file, with one statement per line.
const mariadbAccounts = "CREATE USER IF NOT EXISTS '" + account + "'@'127.0.0.1';\n" +
	"GRANT ALL PRIVILEGES ON *.* TO '" + account + "'@'127.0.0.1' WITH GRANT OPTION;\n"

func mariadbRun(data, accounts string, port int, durable, crashable bool) []string {
	args := []string{
		"--no-defaults",
		"--datadir=" + data,
		privateTmpdir(data),
		"--init-file=" + accounts,
		"--bind-address=127.0.0.1",
		"--port=" + strconv.Itoa(port),
		"--socket=" + filepath.Join(filepath.Dir(data), "socket"),
		"--skip-name-resolve",
		"--max-connections=300",
		"--character-set-server=utf8mb4",
	}
	if !durable {
		args = append(args, "--innodb-buffer-pool-size=64M", "--innodb-log-file-size=16M")
	}
	switch {
	case crashable:
		return append(args, "--log-bin=binlog", "--server-id=1", "--sync-binlog=1", "--innodb-flush-log-at-trx-commit=1")
	case durable:
		return append(args, "--skip-log-bin")
	default:
		return append(args, "--skip-log-bin", "--innodb-flush-method=nosync", "--innodb-doublewrite=OFF", "--innodb-fast-shutdown=2")
	}
}

// mysqlOptions follow MariaDB's options, which MySQL accepts too.
var mysqlOptions = []string{"--mysqlx=OFF", "--performance-schema=OFF", "--innodb-use-native-aio=OFF"}

func mysqlInstall(data string) []string {
	return []string{
		"--no-defaults", "--initialize-insecure", "--datadir=" + data, "--innodb-log-file-size=16M", "--innodb-flush-method=nosync",
		"--innodb-doublewrite=OFF", "--innodb-use-native-aio=OFF", privateTmpdir(data),
	}
}
