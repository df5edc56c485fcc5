package fsm_test

import (
	"fmt"
	"strings"
	"testing"
)

// afterDDL is a paused changefeed that has written a schema change at 50 and sync points at 100, 200 and 300. Only the
// trigger takes part, so that the same script serves every kind of change.
func afterDDL(spec string) string {
	var syncPoints strings.Builder
	for ts := 100; ts <= 300; ts += 100 {
		fmt.Fprintf(&syncPoints, "say n1 waiting shop sync@%[1]d d1\nsay n1 written shop sync@%[1]d d1\ncheckpoint shop to=%[1]d *=%[1]d\n", ts)
	}
	return `register n1
create-changefeed shop start=10 sync-points=100
add d1 n1
report n1 running d1
say n1 waiting shop ddl@50 d1 trigger=true tables=public.a ` + spec + `
say n1 written shop ddl@50 d1
drop-tables shop table=public.a
` + syncPoints.String() + "pause shop\nreport n1 stopped d1\n"
}

func TestRewindAcrossSchemaChanges(t *testing.T) {
	const rejected = "REWIND_ACROSS_DDL changefeed=shop changefeed-id=1 at=50/ddl"
	for spec, want := range map[string]string{
		"rename=public.a>public.b":          rejected,
		"drop=public.a":                     rejected,
		`sql="ALTER TABLE a DROP COLUMN c"`: rejected,
		"add=public.a":                      "ACCEPTED",
		`sql="TRUNCATE public.a"`:           "ACCEPTED",
	} {
		for _, retention := range []string{"keep-barriers=1000", "keep-barriers=1"} {
			t.Run(spec+" "+retention, func(t *testing.T) {
				out := runText(t, "policy "+retention+"\n"+afterDDL(spec)+`snapshot
dry-run resume shop from=50/rows force=true
resume shop from=50/ddl force=true
pause shop
resume shop from=20 force=true
`)
				requireOutput(t, out, "dry-run resume: "+want, "run 1 -> 2", "resume: "+want)
			})
		}
	}
}

func TestRewindFloorSurvivesEvictionDuringARewind(t *testing.T) {
	out := runText(t, "policy keep-barriers=4\n"+afterDDL("drop=public.a")+`resume shop
add d1 n1
report n1 running d1
say n1 waiting shop sync@400 d1
pause shop
report n1 stopped d1
resume shop from=60 force=true
pause shop
resume shop from=20 force=true
explain
`)
	requireOutput(t, out, "run 1 -> 2", "REWIND_ACROSS_DDL", "may have changed")
}

func TestUpgradeBoundsRecordsEvictedAtLevel1(t *testing.T) {
	for retention, floor := range map[string]string{"keep-barriers=1000": "50/ddl", "keep-barriers=3": "200", "keep-barriers=1": "300"} {
		out := runText(t, "rules 1\npolicy "+retention+"\n"+afterDDL("drop=public.a")+`announce s1 a:1 level=2
level 2
snapshot
resume shop from=20 force=true
`)
		requireOutput(t, out, "REWIND_ACROSS_DDL changefeed=shop changefeed-id=1 at="+floor+"\n")
	}
}

func TestRecopyStartsAnywhereButOnlyWithACopy(t *testing.T) {
	out := runText(t, afterDDL("drop=public.a")+`dry-run resume shop from=20/rows recopy=true
resume shop from=20/none recopy=true
resume shop from=20/none recopy=true
pause shop
resume shop from=900/none recopy=true
add d1 n1
report n1 running d1
pause shop
resume shop from=900/none recopy=true
`)
	requireOutput(t, out, "dry-run resume: MALFORMED", "run 1 -> 2", "CHANGEFEED_NOT_PAUSED", "run 2 -> 3", "CHANGEFEED_STOPPING")
	out = runText(t, "rules 1\n"+afterDDL("drop=public.a")+"resume shop from=20/none recopy=true\n")
	requireOutput(t, out, "resume: FEATURE_LEVEL")
}
