//go:build nightly

package operations

import (
	"database/sql"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/internal/base/shellword"
	"github.com/weir-project/weir/jepsen/database"
	"github.com/weir-project/weir/jepsen/internal/link"
)

// service is the part of a compose service that the test honours.
type service struct {
	Entrypoint, Command []string
	Environment         map[string]string
	Volumes             []struct {
		Type, Source, Target string
		ReadOnly             bool `json:"read_only"`
	}
}

// composeMachines places each Weir service on a machine.
var composeMachines = map[string]int{"s1": 1, "s2": 2, "s3": 3, "n1": 4, "n2": 5, "certificates": 6, "cli": 7}

// TestCompose runs the commands of the compose file without a container engine. Each service has a machine with its host
// name, volumes and environment, and local PostgreSQL servers stand in for that image.
func TestCompose(t *testing.T) {
	isolated(t, func(t *testing.T) {
		services, s := composeServices(t), newSite(t)
		require.Len(t, services, len(composeMachines)+2)
		hosts := []string{"192.0.2.201 source", "192.0.2.202 sink"}
		for name, n := range composeMachines {
			hosts = append(hosts, fmt.Sprintf("192.0.2.%d %s", n, name))
		}
		app := &pair{t: t, name: "app", source: s.composeDatabase(services["source"], "192.0.2.201"), sink: s.composeDatabase(services["sink"], "192.0.2.202")}
		start := map[string]string{}
		for name := range composeMachines {
			start[name] = s.container(name, services[name], strings.Join(hosts, "\n"))
		}

		s.sh(start["certificates"])
		for _, name := range []string{"s1", "s2", "s3", "n1", "n2"} {
			s.sh(start[name] + " &>../" + name + ".log &")
		}
		s.sh(start["cli"])
		app.verify()
		s.sh(start["certificates"] + "; " + start["cli"]) // as a second `docker compose up` does
		count(t, "rows equal in source and sink", app.verify(), 1000)

		console := s.sh(`cd ../volumes/tls; curl -sS --fail --noproxy '*' --connect-to localhost:7441:192.0.2.1:7441 --cacert ca.crt \
			--cert admin.operator.crt --key admin.operator.key https://localhost:7441/`)
		require.Contains(t, console, "<title>")

		// The server starts with a new volume, on a machine whose ports are free.
		lost := services["s1"]
		lost.Volumes[0].Source = "empty"
		emptied := s.container("certificates", lost, "")
		require.Contains(t, s.sh("! "+emptied+" 2>&1"), "DATA_DIR_LOST: server s1 belongs to cluster")
	})
}

// composeServices lets the Compose client validate the file and resolve its anchors.
func composeServices(t *testing.T) map[string]service {
	args := []string{"compose", "--file", filepath.Join(repository, "deploy/docker/compose.yaml"), "config", "--format", "json"}
	cmd := exec.Command("docker", args...)
	if _, err := exec.LookPath("docker-compose"); err == nil {
		cmd = exec.Command("docker-compose", args[1:]...)
	}
	cmd.Stderr = os.Stderr
	output, err := cmd.Output()
	require.NoError(t, err, "this test needs Docker Compose 2 or later")
	var project struct{ Services map[string]service }
	require.NoError(t, json.Unmarshal(output, &project))
	return project.Services
}

// container prepares a machine as the Dockerfile and the volumes would, and returns the command that runs the service.
func (s *site) container(name string, c service, hosts string) string {
	const image = "USER 10001:10001\nWORKDIR /var/lib/weir\nENV WEIR_DATA=/var/lib/weir/data\nENTRYPOINT [\"weir\"]\n"
	require.Contains(s.t, readFile(s.t, filepath.Join(repository, "deploy/docker/Dockerfile")), image)
	ssh := fmt.Sprintf("ssh root@s%d ", composeMachines[name])
	setup := []string{
		"install " + os.Getenv(binaryVar) + " /usr/local/bin/weir", "mkdir -p /var/lib/weir /var/lib/weir-cluster /etc/weir", "echo '" + hosts + "' >>/etc/hosts",
	}
	for _, v := range c.Volumes {
		mode := map[bool]string{true: "ro", false: "rw"}[v.ReadOnly]
		dir := workPath("volumes", v.Source)
		setup = append(setup, "install -d -o 10001 -m 750 "+dir, "mount -o bind,"+mode+" "+dir+" "+v.Target)
	}
	s.sh(ssh + shellword.Quote(strings.Join(setup, " && ")))

	words := strings.Fields("exec setpriv --reuid 10001 --regid 10001 --clear-groups env -i -C /var/lib/weir PATH=/usr/local/bin:/usr/bin")
	words = append(words, "WEIR_DATA=/var/lib/weir/data")
	for key, value := range c.Environment {
		words = append(words, key+"="+value)
	}
	if c.Entrypoint == nil {
		c.Entrypoint = []string{"weir"}
	}
	words = slices.Concat(words, c.Entrypoint, c.Command)
	for i := range words {
		words[i] = shellword.Quote(words[i])
	}
	return ssh + shellword.Quote(strings.Join(words, " "))
}

// composeDatabase starts a PostgreSQL server with the service's WAL level, database and initialization scripts.
func (s *site) composeDatabase(c service, address string) *sql.DB {
	kind := database.PostgreSQL
	if slices.Contains(c.Command, "wal_level=logical") {
		kind = database.Logical
	}
	server, err := database.Start(s.t.Context(), kind)
	require.NoError(s.t, err)
	s.t.Cleanup(func() { require.NoError(s.t, server.Stop()) })
	s.sh("ip addr add " + address + "/24 dev lan")
	_, err = link.Listen(address+":5432", database.Database{Port: server.Port}.Address())
	require.NoError(s.t, err)
	db := (&postgres{t: s.t, server: server}).create(c.Environment["POSTGRES_DB"])
	for _, v := range c.Volumes {
		if v.Type == "bind" {
			_, err := db.Exec(readFile(s.t, v.Source))
			require.NoError(s.t, err)
		}
	}
	return db
}
