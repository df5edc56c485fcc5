package conformance

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"regexp"
	"strconv"
	"syscall"
	"time"
)

func probeChecks() []check {
	probed := with(settings{"probes": true})
	return []check{
		{"readiness", "/readyz follows the lease, and /healthz does not.", probed, checkReadiness},
		{"unready-shutdown", "A worker that shuts down is not ready.", probed, checkUnreadyShutdown},
		{"metrics", "/metrics counts the shards, their starts and their failures.", probed, checkMetrics},
	}
}

func exitChecks() []check {
	shared := func(t *trial) { t.env = []string{"WEIR_LOCK_DIR=" + t.dir} }
	return []check{
		{"witness", "A second worker reports the exit of the first.", shared, checkWitness},
		{"false-witness", "A paused worker is not reported as exited.", shared, checkFalseWitness},
	}
}

// awaitProbe waits for a response with the status, whose body matches the pattern.
func (t *trial) awaitProbe(path string, status int, pattern string) {
	port, err := strconv.Atoi(t.awaitCall(onProbes, "").Get("port"))
	t.must(err)
	client := http.Client{Timeout: patience, Transport: &http.Transport{DisableKeepAlives: true}}
	var last string
	for deadline := time.Now().Add(patience); time.Now().Before(deadline); t.observe(repeatEvery) {
		response, err := client.Get("http://" + net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) + path) //nolint:noctx // it has a timeout
		if err != nil {
			last = err.Error()
			continue
		}
		body, _ := io.ReadAll(response.Body) // a partial body does not match
		_ = response.Body.Close()
		if response.StatusCode == status && regexp.MustCompile(pattern).Match(body) {
			return
		}
		last = response.Status
	}
	t.fail("%s did not respond with %d %s; the last result was %s", path, status, pattern, last)
}

func checkReadiness(t *trial) {
	t.awaitProbe("/readyz", http.StatusOK, "")
	t.beginOutage()
	t.awaitProbe("/readyz", http.StatusServiceUnavailable, "")
	t.awaitProbe("/healthz", http.StatusOK, "")
	t.endOutage()
	t.awaitProbe("/readyz", http.StatusOK, "")
}

func checkUnreadyShutdown(t *trial) {
	t.placeWith(onHandler, "0", hold)
	t.worker.signal(syscall.SIGTERM)
	t.awaitProbe("/readyz", http.StatusServiceUnavailable, "")
}

func checkMetrics(t *trial) {
	t.own("0")
	t.awaitFinalReport(t.placeWith(onHandler, "1", "fail"))
	for name, value := range map[string]int{
		"lease_held": 1, "lease_lapses_total": 0, "failsafe": 0, "shards": 1, "working_shards": 1, "stalled_shards": 0,
		"handler_starts_total": 2, "handler_failures_total": 1,
	} {
		t.awaitProbe("/metrics", http.StatusOK, fmt.Sprintf(`weir_worker_%s\{.*group=%q.*\} %d\n`, name, Group, value))
	}
}

// startWitness pauses the worker, and starts a second one. It returns that one, and the incarnation of the first.
func (t *trial) startWitness() (witness *worker, incarnation uint64) {
	t.own("0")
	t.do(func() { incarnation = t.incarnation })
	t.worker.signal(syscall.SIGSTOP)
	witness, err := startWorker(t.config.Command, t.env, func(string) {})
	t.must(err)
	return witness, incarnation
}

func checkWitness(t *trial) {
	witness, incarnation := t.startWitness()
	defer witness.close()
	t.worker.signal(syscall.SIGKILL)
	if !t.poll(startWithin+patience, func() bool {
		return t.exit.GetIncarnation() == incarnation && t.exit.GetBootId() == t.registrations[0].GetBootId()
	}) {
		t.fail("the second worker did not report the exit, with the incarnation and the boot id of the first")
	}
}

func checkFalseWitness(t *trial) {
	witness, _ := t.startWitness()
	defer witness.close()
	if !t.poll(startWithin+patience, func() bool { return len(t.registrations) > 1 }) {
		t.fail("the second worker did not register")
	}
	t.forbid("reported the exit of a process that was only paused", func() bool { return t.exit != nil })
}
