package program

import (
	"fmt"
	"io"
	"slices"
	"strings"
)

// meaning is a row of the vocabulary.
type meaning struct {
	name, does string
	// share is a feature's chance, in percent, of being chosen if nothing needs it. For an operation, it is a relative weight.
	share int
	// needs lists choices such as "poll|loop". The program must have one word of each. A feature is chosen only if the first is met.
	needs []string
	// excludes lists the words that the manual forbids beside this one, or that the harness cannot stage with it.
	excludes []string
	// least and most bound an operation's duration in seconds. They are zero for a feature.
	least, most int
}

const (
	readsEvents = "poll|deliver|consume|loop"
	hasBarriers = "requests|stream"
)

var (
	loops    = []string{"poll", "deliver", "consume", "every", "loop"}
	notMySQL = []string{"mysql", "mariadb"}
)

func list(names ...string) []string { return names }

// vocabulary has the features first. A tenant's trouble lasts long enough for its work to become overdue.
var vocabulary = []meaning{
	{name: "python", share: 25, does: "the workers are in Python, with threads"},
	{name: "asyncio", share: 22, does: "the workers are in Python, with tasks", excludes: list("python", "mysql", "mariadb")},
	{name: "mariadb", share: 15, does: "the store is MariaDB"},
	{name: "mysql", share: 10, does: "the store is MySQL", excludes: list("mariadb")},
	{name: "named", share: 40, does: "each tenant has a named shard"},
	{name: "many", share: 10, does: "there are 24 shards instead of 8"},
	{name: "poll", share: 25, does: "Poll empties an outbox"},
	{name: "deliver", share: 25, does: "Deliver empties an outbox, and a tenant hangs or is slow in its send"},
	{name: "consume", share: 15, does: "Consume follows a table of events"},
	{name: "every", share: 30, does: "Every runs a job each second"},
	{name: "loop", share: 15, does: "a loop of the handler's own follows a log with Do, and decides when the shard arrives"},
	{name: "serial", share: 50, does: "the cursor's ids come from a sequence, and not from a counter", needs: list("consume"), excludes: notMySQL},
	{name: "midnight", share: 25, does: "the job runs every 20 s instead, and takes 1.5 s", needs: list("every", "many")},
	{name: "calendar", share: 50, does: "a calendar divides each two of the job's periods unevenly", needs: list("every")},
	{name: "nested", share: 35, does: "each batch also writes to a second database, in a nested transaction", needs: list(readsEvents)},
	{name: "requests", share: 45, does: "a client requests a barrier every 2 s"},
	{name: "stream", share: 55, does: "the log has a barrier every 4 s", needs: list("loop")},
	{name: "action", share: 65, does: "the barriers have an action, which records the store's content twice", needs: list(hasBarriers)},
	{name: "bulk", share: 50, does: "the action also reads 16 MB", needs: list("action"), excludes: notMySQL},
	{name: "retries", share: 60, does: "the client requests a canceled barrier again", needs: list(hasBarriers)},
	{name: "impatient", share: 35, does: "barriers have a deadline of 3 s", needs: list(hasBarriers)},
	{name: "checkpoints", share: 35, does: "the group takes a checkpoint each second, with such an action"},
	{name: "by-name", share: 40, does: "a client also requests a checkpoint every 3 s", needs: list("checkpoints")},
	{name: "watermark", share: 45, does: "the shards report how far their events are handled", needs: list(readsEvents)},
	{name: "deadline", share: 60, does: "the progress deadline is 4 s"},
	{name: "lag", share: 25, does: "the workers report the lag, with a limit of 5 s", needs: list(readsEvents)},
	{name: "small-pool", share: 40, does: "a worker has 2 connections instead of 8"},
	{name: "slow-start", share: 20, does: "a handler takes 1 s to start, and 1 s to stop"},

	{name: "sign-ups", share: 4, least: 14, most: 18, does: "five tenants sign up each second, and leave again after 2 s", needs: list("named")},
	{name: "returns", share: 4, least: 4, most: 12, does: "tenants leave, and return at once under the same name", needs: list("named")},
	{name: "park", share: 3, least: 3, most: 18, does: "an operator parks a shard", excludes: list("resize")},
	{name: "drain", share: 4, least: 3, most: 12, does: "an operator drains a worker"},
	{name: "moves", share: 3, least: 4, most: 14, does: "an operator moves a shard each second"},
	{name: "resize", share: 4, least: 4, most: 16, does: "the count changes every 4 s", excludes: list("named", "every")},
	{name: "cancels", share: 3, least: 6, most: 16, does: "an operator cancels open barriers", needs: list(hasBarriers + "|checkpoints")},
	{name: "burst", share: 2, least: 8, most: 12, does: "barriers are requested without a pause, except that jobs get time between actions", needs: list("requests")},
	{
		name: "deploy-action", share: 4, least: 6, most: 16, does: "a deploy adds the action, at first to one worker",
		needs: list(hasBarriers), excludes: list("action"),
	},
	{name: "deploy-language", share: 3, least: 2, most: 12, does: "a deploy replaces Go by Python, or Python by Go"},
	{name: "deploy-interval", share: 2, least: 2, most: 12, does: "a deploy makes the job's periods half as long again", needs: list("every")},

	{name: "fail", share: 4, least: 14, most: 17, does: "a tenant fails"},
	{name: "slow", share: 7, least: 17, most: 22, does: "each of a tenant's batches and jobs takes 2.5 s"},
	{name: "hang", share: 3, least: 14, most: 17, does: "a tenant's batches and jobs hang"},
	{name: "hang-many", share: 5, least: 10, most: 15, does: "the batches and jobs of half of the tenants hang"},
	{name: "stuck", share: 6, least: 16, most: 19, does: "a tenant's source is dead, so its loop has nothing to commit", needs: list("loop")},
	{name: "slow-commit", share: 2, least: 8, most: 16, does: "the commits of half of the tenants take 1.5 s", excludes: notMySQL},

	{name: "kill", share: 6, least: 1, most: 10, does: "a worker is killed, preferably one that runs an action"},
	{name: "pause", share: 6, least: 1, most: 14, does: "such a worker is paused"},
	{name: "isolate", share: 2, least: 1, most: 8, does: "such a worker is partitioned from the servers"},
	{name: "one-way", share: 2, least: 1, most: 8, does: "the same, in one direction"},
	{name: "crash-loop", share: 1, least: 3, most: 6, does: "such a worker is killed again and again"},
	{name: "broken", share: 1, least: 2, most: 6, does: "a worker fails every shard"},
	{name: "flaky", share: 2, least: 4, most: 10, does: "2 % of all batches and jobs fail"},
	{name: "kill-workers", share: 1, least: 1, most: 5, does: "all workers are killed"},

	{name: "kill-leader", share: 2, least: 1, most: 4, does: "the leader is killed"},
	{name: "kill-follower", share: 1, least: 1, most: 4, does: "a follower is killed"},
	{name: "kill-servers", share: 1, least: 1, most: 4, does: "all servers are killed"},
	{name: "pause-leader", share: 1, least: 1, most: 4, does: "the leader is paused"},
	{name: "isolate-leader", share: 1, least: 1, most: 4, does: "the leader is partitioned"},
	{name: "halves", share: 1, least: 1, most: 4, does: "the servers and workers are partitioned into halves"},
	{name: "rolling-restart", share: 1, least: 3, most: 5, does: "the servers restart in turn"},

	{name: "lose-responses", share: 5, least: 8, most: 18, does: "some responses of the servers to clients, and of the store to workers, are lost"},
	{name: "kill-backends", share: 2, least: 1, most: 5, does: "the store ends all sessions of the workers, once a second"},
	{name: "crash-store", share: 2, least: 1, most: 1, does: "the store crashes, and recovers", excludes: list("failover")},
	{name: "failover", share: 6, least: 2, most: 5, does: "the store fails over to a standby that lacks these seconds", excludes: notMySQL},
}

// meaningOf returns the zero value for an unknown word.
func meaningOf(name string) meaning {
	if i := slices.IndexFunc(vocabulary, func(m meaning) bool { return m.name == name }); i >= 0 {
		return vocabulary[i]
	}
	return meaning{}
}

// Operations returns the names of all operations.
func Operations() (names []string) {
	for _, m := range vocabulary {
		if m.most > 0 {
			names = append(names, m.name)
		}
	}
	return names
}

// Describe lists the vocabulary.
func Describe(w io.Writer) error {
	var text strings.Builder
	for _, m := range vocabulary {
		name := m.name
		if m.most > 0 {
			name += "@A+B"
		}
		fmt.Fprintf(&text, "  %-22s %s\n", name, m.does)
	}
	_, err := io.WriteString(w, text.String())
	return err
}
