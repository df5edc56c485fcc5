package main

import (
	"fmt"

	"github.com/weir-project/weir/bench/internal/results"
)

// trial is one workload with one replicator and sink.
type trial struct {
	name       string
	workload   workload
	replicator replicator
	sink       role
}

// comparison is a line of the report: one figure of two trials.
type comparison struct {
	spec           results.Spec
	figure         string
	weir, baseline string
}

// plan returns the trials of a round, and the lines that they yield.
func plan(o *options) (trials []trial, lines []comparison) {
	narrow, mixed, wide := narrowInQuarters(o.rows), mixedDataset(o.rows), wideInEighths(o.rows*15/100)
	few, many := smallTables(o.tables), smallTables(10*o.tables)
	trials = []trial{
		{"copy/postgres", narrow.initialCopy, &subscription{}, postgresSink},
		{"copy/weir", narrow.initialCopy, &weir{}, postgresSink},
		{"copy/weir-spans", narrow.initialCopy, &weir{split: narrow.split()}, postgresSink},
		{"copy/mariadb", narrow.initialCopy, &weir{}, mariadbSink},
		{"copy-mixed/postgres", mixed.initialCopy, &subscription{}, postgresSink},
		{"copy-mixed/weir", mixed.initialCopy, &weir{}, postgresSink},
		{"copy-mixed/weir-creates", mixed.initialCopy, &weir{createsTables: true}, postgresSink},
		{"copy-uuid/postgres", wide.initialCopy, &subscription{}, postgresSink},
		{"copy-uuid/weir", wide.initialCopy, &weir{split: wide.split()}, postgresSink},
		{"copy-tables/postgres", few.initialCopy, &subscription{}, postgresSink},
		{"copy-tables/weir", few.initialCopy, &weir{}, postgresSink},
		{"copy-more-tables/weir", many.initialCopy, &weir{}, postgresSink},
		{"backlog/postgres", backlog, &subscription{}, postgresSink},
		{"backlog/weir", backlog, &weir{}, postgresSink},
		{"backlog/mariadb", backlog, &weir{}, mariadbSink},
		{"backlog-tpcb/postgres", tpcbBacklog, &subscription{}, postgresSink},
		{"backlog-tpcb/weir", tpcbBacklog, &weir{}, postgresSink},
		{"backlog-generated/without", ordinaryBacklog, &weir{}, postgresSink},
		{"backlog-generated/with", generatedBacklog, &weir{}, postgresSink},
		{"lag/postgres", lag, &subscription{}, postgresSink},
		{"lag/weir", lag, &weir{}, postgresSink},
		{"lag/postgres-sync", lag, &subscription{synchronous: true}, postgresSink},
		{"cpu/postgres", sourceCPU, &subscription{}, postgresSink},
	}
	add := func(name, unit string, target float64, figure, weir, baseline string) {
		lines = append(lines, comparison{results.Spec{Name: name, Unit: unit, LowerIsBetter: true, Target: target}, figure, weir, baseline})
	}
	add("copy", "s", 1, "time", "copy/weir", "copy/postgres")
	add("copy in four spans", "s", 0.7, "time", "copy/weir-spans", "copy/postgres")
	add("mixed copy", "s", 1.25, "time", "copy-mixed/weir", "copy-mixed/postgres")
	add("mixed copy into tables that Weir creates", "s", 0.8, "time", "copy-mixed/weir-creates", "copy-mixed/postgres")
	add("copy of a uuid table in eight spans", "s", 0, "time", "copy-uuid/weir", "copy-uuid/postgres")
	add(fmt.Sprintf("copy of %d tables", o.tables), "s", 0.8, "time", "copy-tables/weir", "copy-tables/postgres")
	add(fmt.Sprintf("copy of %d tables, against Weir with %d", 10*o.tables, o.tables), "s", 12, "time", "copy-more-tables/weir", "copy-tables/weir")
	add("backlog", "s", 1, "time", "backlog/weir", "backlog/postgres")
	add("resume to first row", "s", 3, "first", "backlog-tpcb/weir", "backlog-tpcb/postgres")
	add("TPC-B backlog", "s", 1, "time", "backlog-tpcb/weir", "backlog-tpcb/postgres")
	add("backlog with a generated column, against Weir without", "s", 1.5, "time", "backlog-generated/with", "backlog-generated/without")
	for _, figure := range []string{"median", "p99"} {
		add(figure+" lag", "ms", 6, figure, "lag/weir", "lag/postgres")
	}
	for _, figure := range []string{"median", "p99"} {
		add(figure+" lag, against synchronous commits", "ms", 0, figure, "lag/weir", "lag/postgres-sync")
	}
	add("copy to MariaDB, against Weir to PostgreSQL", "s", 1.5, "time", "copy/mariadb", "copy/weir")
	add("backlog to MariaDB, against Weir to PostgreSQL", "s", 1.5, "time", "backlog/mariadb", "backlog/weir")
	for _, changefeeds := range []int{1, 10} {
		for _, agents := range []int{1, 3, 10} {
			name, target := fmt.Sprintf("cpu/weir-%dx%d", agents, changefeeds), 0.0
			trials = append(trials, trial{name, sourceCPU, &weir{agents: agents, changefeeds: changefeeds}, postgresSink})
			if agents == 3 && changefeeds == 1 {
				target = 1.5
			} else if agents == 3 {
				target = 3
			}
			size := fmt.Sprintf(" (agents: %d, changefeeds: %d)", agents, changefeeds)
			add("source CPU for replication"+size, "%", target, "replication", name, "cpu/postgres")
			add("source CPU in all"+size, "%", 0, "server", name, "cpu/postgres")
		}
	}
	// Three subscriptions show the least that three streams can cost the source, because each of them filters its tables there.
	trials = append(trials, trial{"cpu/postgres-3", sourceCPU, &subscription{parts: 3}, postgresSink})
	add("source CPU for replication, 3 agents against 3 subscriptions", "%", 0, "replication", "cpu/weir-3x1", "cpu/postgres-3")
	return trials, lines
}
