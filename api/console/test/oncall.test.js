// Stages incidents on real processes with PostgreSQL. Each checks what the overview and weir status say, and then does what
// they advise. Select tests with --test-name-pattern.

import { test } from "node:test";
import { clusterIncidents } from "./oncall/cluster-incidents.js";
import { databaseIncidents } from "./oncall/database-incidents.js";
import { ordinaryLoad } from "./oncall/healthy.js";
import { run } from "./oncall/scenario.js";

for (const [name, incident] of Object.entries({ ...clusterIncidents, ...databaseIncidents })) {
  test(`incident: ${name}`, { timeout: 300_000 }, (t) => run(t, incident));
}

test("a healthy cluster has no concern", (t) => run(t, ordinaryLoad));
