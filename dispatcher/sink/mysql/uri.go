package mysql

import (
	"net"
	"os"
	"path/filepath"
	"strings"

	driver "github.com/go-sql-driver/mysql"

	"github.com/weir-project/weir/dispatcher/internal/replica"
	"github.com/weir-project/weir/internal/base/address"
)

// Scheme is the URI scheme of this sink.
const Scheme = "mysql"

const defaultPort = "3306"

// location is a parsed URI.
type location struct {
	address.Database
	config *driver.Config
	ledger bool
}

// CheckURI validates a URI without connecting or reading files.
func CheckURI(uri string) error {
	_, err := parse(uri)
	return err
}

func parse(uri string) (location, error) {
	d, ledger, err := replica.ParseServer(uri, Scheme,
		"put it in the option file of the user that runs the agents (~/.my.cnf, group client, or set option-file=PATH), "+
			"or in their environment (MYSQL_PWD)",
		"option-file", "tls", optionCA, optionCert, optionKey)
	if err != nil {
		return location{}, err
	}
	reject := func(why string) (location, error) {
		return location{}, replica.Invalid(uri, why, address.Form(Scheme))
	}
	host, port, err := net.SplitHostPort(d.Hosts)
	if err != nil {
		host, port = strings.Trim(d.Hosts, "[]"), defaultPort
	}
	switch {
	case strings.Contains(d.Hosts, ","):
		return reject("more than one host is not supported")
	case d.User == "":
		return reject("missing user")
	}
	c := driver.NewConfig()
	c.Net = "tcp"
	c.Addr = net.JoinHostPort(host, port)
	c.User = d.User
	c.DBName = d.Name
	c.InterpolateParams, c.ClientFoundRows, c.Logger = true, true, &driver.NopLogger{} // logged errors are also returned
	// Zero makes the driver use the server's limit instead of its own.
	c.MaxAllowedPacket = 0
	if err := configureTLS(c, host, d.Options); err != nil {
		return reject(err.Error())
	}
	return location{d, c, ledger}, nil
}

// parseURI parses a URI, and loads its TLS files and the password from the environment or the option file.
func parseURI(uri string) (location, error) {
	loc, err := parse(uri)
	if err != nil {
		return location{}, err
	}
	if err := loadTLSFiles(loc.config.TLS, loc.Options); err != nil {
		return location{}, replica.Invalid(uri, err.Error(), address.Form(Scheme))
	}
	file := loc.Options.Get("option-file")
	loc.config.Passwd = os.Getenv("MYSQL_PWD")
	if loc.config.Passwd != "" && file == "" {
		return loc, nil
	}
	named := file != ""
	if !named {
		home, err := os.UserHomeDir()
		if err != nil {
			return loc, nil //nolint:nilerr // a user without a home has no option file
		}
		file = filepath.Join(home, ".my.cnf")
	}
	text, err := os.ReadFile(file)
	if err != nil {
		if named {
			return location{}, replica.Invalid(uri, "its option file cannot be read ("+err.Error()+")", address.Form(Scheme))
		}
		return loc, nil
	}
	if password, ok := passwordIn(string(text)); ok {
		loc.config.Passwd = password
	}
	return loc, nil
}

// passwordIn returns the password in the [client] group of an option file.
func passwordIn(text string) (password string, found bool) {
	group := ""
	for line := range strings.Lines(text) {
		line = strings.TrimSpace(line)
		switch {
		case line == "" || line[0] == '#' || line[0] == ';':
		case line[0] == '[':
			group = strings.Trim(line, "[] ")
		case group == "client":
			if name, value, ok := strings.Cut(line, "="); ok && strings.TrimSpace(name) == "password" {
				password, found = unquoted(strings.TrimSpace(value)), true
			}
		}
	}
	return password, found
}

// unquoted strips quotes and resolves escapes as the MySQL client does.
func unquoted(value string) string {
	if n := len(value); n > 1 && (value[0] == '"' || value[0] == '\'') && value[n-1] == value[0] {
		value = value[1 : n-1]
	}
	return strings.NewReplacer(`\\`, `\`, `\s`, " ", `\"`, `"`, `\'`, `'`, `\t`, "\t", `\n`, "\n", `\r`, "\r", `\b`, "\b").Replace(value)
}
