package audit_test

import (
	"bytes"
	"fmt"
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/go-hclog"
	"github.com/stretchr/testify/require"

	"github.com/weir-project/weir/api/internal/audit"
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/internal/base/identity"
)

func TestAFloodIsCountedAndHidesNoChange(t *testing.T) {
	const calls = 100_000
	for callers, mostLines := range map[int]int{1: 40, calls: 5100} {
		var out bytes.Buffer
		logger := hclog.New(&hclog.LoggerOptions{Output: &out})
		log, now := audit.New(logger, logger), time.Unix(1e9, 0)
		for i := range calls {
			now = now.Add(time.Millisecond)
			caller := identity.Identity{Name: fmt.Sprint("g", i%callers), Role: identity.Worker}
			log.Write(&audit.Record{Caller: caller, Method: "RemoveGroup", Result: "PERMISSION_DENIED"}, now)
			log.Sweep(now)
		}
		log.Flush()
		require.Less(t, strings.Count(out.String(), "\n"), mostLines)
		total := strings.Count(out.String(), "call: ")
		for _, match := range regexp.MustCompile(`count=(\d+)`).FindAllStringSubmatch(out.String(), -1) {
			omitted, _ := strconv.Atoi(match[1])
			total += omitted
		}
		require.Equal(t, calls, total)

		out.Reset()
		log.Write(&audit.Record{Caller: identity.Identity{Name: "ann", Role: identity.Operator}, Method: "RemoveGroup", Result: audit.OK}, now)
		require.Contains(t, out.String(), "caller=ann.operator.weir method=RemoveGroup result=OK")
	}
}

func TestEveryCallThatMayHaveTakenEffectHasACompleteLine(t *testing.T) {
	var out bytes.Buffer
	log, now := audit.New(hclog.NewNullLogger(), hclog.New(&hclog.LoggerOptions{Output: &out})), time.Unix(1e9, 0)
	team := identity.Identity{Name: "ann", Role: identity.Operator}
	names := make([]string, 200)
	for i := range names {
		names[i] = fmt.Sprint("customer-", i)
	}
	log.Write(&audit.Record{Caller: team, Request: &weirv1.ChangeShardsRequest{Remove: names}, Result: "DeadlineExceeded", InDoubt: true}, now)
	require.Equal(t, len(names), strings.Count(out.String(), "remove=customer-"))
	for range 6000 {
		log.Write(&audit.Record{Caller: team, Result: audit.OK}, now)
		log.Write(&audit.Record{Caller: team, Result: audit.OK, Routine: true}, now)
	}
	require.Equal(t, 6001, strings.Count(out.String(), "\n"))
}

// The filters for secrets allocate whenever their patterns run, which numbers and names must not cause.
func TestDescribingAnAdmissionAllocatesLittle(t *testing.T) {
	record := &audit.Record{Method: "AdmitOperator", RequestID: "r-1", Result: audit.OK, Index: 700, Request: &weirv1.AdmitOperatorRequest{
		Header:   &weirv1.RequestHeader{By: "ann"},
		Operator: &weirv1.OperatorSpec{Kind: weirv1.OperatorKind_OPERATOR_KIND_REMOVE, Dispatcher: 12345},
	}}
	var out bytes.Buffer
	audit.New(hclog.NewNullLogger(), hclog.New(&hclog.LoggerOptions{Output: &out, DisableTime: true})).Write(record, time.Time{})
	require.Equal(t, `[INFO]  call: caller=anonymous method=AdmitOperator request="operator.kind=OPERATOR_KIND_REMOVE operator.dispatcher=12345" `+
		"request_id=r-1 result=OK index=700\n", out.String())

	log := audit.New(hclog.NewNullLogger(), hclog.NewNullLogger())
	require.LessOrEqual(t, testing.AllocsPerRun(100, func() { log.Write(record, time.Time{}) }), 20.0)
}
