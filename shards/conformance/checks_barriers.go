package conformance

import (
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
)

const (
	barrierName = "day-1"
	permission  = 7
	atBarrier   = "while it was at a barrier"

	arrive = weirv1.BarrierAction_BARRIER_ACTION_ARRIVE
	pass   = weirv1.BarrierAction_BARRIER_ACTION_PASS

	waiting = weirv1.BarrierSaid_BARRIER_SAID_WAITING
	written = weirv1.BarrierSaid_BARRIER_SAID_WRITTEN
)

func barrierChecks() []check {
	meets := with(settings{"barriers": true})
	return []check{
		{"barrier", "Shards arrive with their values, and write nothing until the barrier has ended.", meets, checkBarrier},
		{"barrier-found", "A shard opens a barrier that it finds in its stream, and the others go on until they find it.", meets, checkFound},
		{"barrier-store", "The store decides whether a barrier in the stream has completed.", meets, checkStoreDecides},
		{"barrier-action", "The action gets all values, and is repeated until it succeeds.", meets, checkAction},
		{"barrier-held", "A held shard does no work, but can run the action.", meets, checkHeld},
		{"barrier-cancel", "A handler learns that a barrier was canceled.", meets, checkCanceled},
		{"barrier-answer", "A waiting worker keeps reporting, and takes the result from the response.", meets, checkAnswer},
		{"barrier-stop", "A shard that is stopped at a barrier writes nothing more.", meets, checkStopAtBarrier},
		{"watermark", "Heartbeats carry the lowest number of the whole running set.", meets, checkWatermark},
	}
}

// barrier is the cluster's side of the one barrier of a check.
type barrier struct {
	barrierReports []*weirv1.BarrierReport
	barrierEnded   bool
	finalAnswer    weirv1.ReportAnswer // replaces COUNTED
	startNotice    *weirv1.BarrierOrder
}

func barrierOrder(action weirv1.BarrierAction) *weirv1.BarrierOrder {
	key := &weirv1.BarrierKey{ChangefeedId: 1, Run: 1, At: &weirv1.Position{Ts: 3, Stage: weirv1.Stage_STAGE_DDL}}
	return &weirv1.BarrierOrder{Key: key, Name: barrierName, Action: action}
}

func (c *cluster) onBarrierReports(m *weirv1.BarrierReports) {
	response := &weirv1.BarrierAnswer{Term: c.term, Index: c.index, Seq: m.GetSeq()}
	for _, r := range m.GetReports() {
		c.barrierReports = append(c.barrierReports, r)
		if r.GetWhat() == waiting && len(r.GetValues()) != len(r.GetPairs()) {
			c.violate("a report of arrivals needs one value for each pair")
		}
		for _, pair := range r.GetPairs() {
			response.Answers = append(response.Answers, max(c.finalAnswer, weirv1.ReportAnswer_REPORT_ANSWER_COUNTED))
			if p := c.placements[pair.GetEpoch()]; p != nil && r.GetWhat() == waiting && !c.barrierEnded {
				p.bar(atBarrier, 0)
			}
		}
	}
	c.send(&weirv1.SessionResponse{Message: &weirv1.SessionResponse_BarrierAnswer{BarrierAnswer: response}})
}

// barrierReport returns the first such report for a token, or nil, and the token's place among its pairs.
func (b *barrier) barrierReport(what weirv1.BarrierSaid, token uint64) (*weirv1.BarrierReport, int) {
	for _, r := range b.barrierReports {
		if i := slices.IndexFunc(r.GetPairs(), func(p *weirv1.Pair) bool { return p.GetEpoch() == token }); i >= 0 && r.GetWhat() == what {
			return r, i
		}
	}
	return nil, 0
}

func (t *trial) orderBarrier(o *weirv1.BarrierOrder) {
	t.do(func() {
		t.index++
		t.sendOrders(&weirv1.Orders{Term: t.term, Index: t.index, Barriers: []*weirv1.BarrierOrder{o}})
	})
}

func (t *trial) awaitArrival(token uint64, value string) {
	t.await(`report its arrival with the barrier's key and the value "`+value+`"`, func() bool {
		r, i := t.barrierReport(waiting, token)
		return r != nil && r.GetValues()[i] == value && r.GetKey().GetAt().GetTs() == barrierOrder(arrive).GetKey().GetAt().GetTs()
	})
}

// arrived returns once a shard waits at a requested barrier.
func (t *trial) arrived(shard string) uint64 {
	token := t.own(shard)
	t.orderBarrier(barrierOrder(arrive))
	t.awaitArrival(token, "v"+shard)
	return token
}

// endBarrier allows writes again, and tells the worker nothing.
func (t *trial) endBarrier() {
	t.observe(observeFor)
	t.inOrder(func() {
		t.barrierEnded = true
		for _, p := range t.placements {
			if p.barred == atBarrier {
				p.barred = ""
			}
		}
	})
}

func (t *trial) awaitResult(result string) {
	if got := t.awaitCall(onArrived, "0").Get("result"); got != result {
		t.fail("the arrival has the result %q instead of %q", got, result)
	}
}

func (t *trial) passBarrier(tokens ...uint64) {
	t.endBarrier()
	t.orderBarrier(barrierOrder(pass))
	for _, token := range tokens {
		t.awaitWork(token)
	}
}

func (t *trial) permitAction(token uint64) {
	o := barrierOrder(weirv1.BarrierAction_BARRIER_ACTION_WRITE)
	t.do(func() { o.Pairs = []*weirv1.Pair{{Dispatcher: t.dispatcherOf(token), Epoch: token}} })
	o.Permission = permission
	o.Arrivals = []*weirv1.Arrival{{Shard: "0", Count: shardCount, Value: "v0"}, {Shard: "5", Count: 2 * shardCount, Value: "far"}}
	t.orderBarrier(o)
}

func (t *trial) awaitWritten(token uint64) {
	t.await("report its action as written, with the number of the permission", func() bool {
		r, _ := t.barrierReport(written, token)
		return r.GetPermission() == permission
	})
}

func checkBarrier(t *trial) {
	first, second := t.own("0"), t.arrived("1")
	t.awaitArrival(first, "v0")
	t.await("register with support for actions", func() bool {
		return t.registrations[0].GetBarriers() == weirv1.BarrierSupport_BARRIER_SUPPORT_ACTS
	})
	t.passBarrier(first, second)
	t.awaitResult("completed")
}

func checkFound(t *trial) {
	finder, other := t.own("0"), t.own("1")
	t.reply(onStream, "0", barrierName)
	t.await("ask to open the barrier that it has found", func() bool {
		r, _ := t.barrierReport(weirv1.BarrierSaid_BARRIER_SAID_FOUND, finder)
		return r.GetName() == barrierName
	})
	t.orderBarrier(barrierOrder(weirv1.BarrierAction_BARRIER_ACTION_FIND))
	t.awaitArrival(finder, "v0")
	t.forbid("arrived with a shard that has not found the barrier", func() bool {
		r, _ := t.barrierReport(waiting, other)
		return r != nil
	})
	t.awaitWork(other)
	t.reply(onStream, "1", barrierName)
	t.awaitArrival(other, "v1")
	t.passBarrier(finder, other)
}

func checkStoreDecides(t *trial) {
	passing, replaying := t.own("0"), t.own("1")
	t.orderBarrier(barrierOrder(pass))
	t.reply(onCommitted, "0", "yes")
	t.reply(onStream, "0", barrierName)
	t.awaitResult("completed")
	t.reply(onStream, "1", barrierName)
	t.await("report a barrier whose commit the store lacks, with the key of the newest barrier", func() bool {
		return slices.ContainsFunc(t.barrierReports, func(r *weirv1.BarrierReport) bool {
			isFound := r.GetWhat() == weirv1.BarrierSaid_BARRIER_SAID_FOUND && r.GetPairs()[0].GetEpoch() == replaying
			return isFound && r.GetKey().GetAt().GetTs() == barrierOrder(pass).GetKey().GetAt().GetTs()
		})
	})
	t.forbid("asked to open a barrier whose action has committed", func() bool {
		r, _ := t.barrierReport(weirv1.BarrierSaid_BARRIER_SAID_FOUND, passing)
		return r != nil
	})
}

func checkAction(t *trial) {
	other, token := t.own("1"), t.arrived("0")
	t.awaitArrival(other, "v1")
	t.reply(onAction, "0", "fail")
	t.permitAction(token)
	if call := t.awaitCall(onAction, "0"); call.Get("name") != barrierName || call.Get("values") != "0/4:v0,5/8:far" {
		t.fail("the action has got the name %q and the values %q", call.Get("name"), call.Get("values"))
	}
	t.forbid("reported an action that has failed as written", func() bool {
		r, _ := t.barrierReport(written, token)
		return r != nil
	})
	t.awaitStall(token, "BARRIER_ACTION_FAILED")
	t.reply(onAction, "0", "ok")
	t.awaitWritten(token)
	var calls int
	t.do(func() { calls = t.countCalls(onAction, "0") })
	t.permitAction(token)
	t.forbid("run the action again, or on another shard", func() bool { return t.countCalls(onAction, "0")+t.countCalls(onAction, "1") > calls })
	t.passBarrier(token, other)
}

func checkHeld(t *trial) {
	t.awaitLease()
	var token uint64
	t.do(func() {
		t.startNotice, token = barrierOrder(weirv1.BarrierAction_BARRIER_ACTION_HOLD), t.newToken("0")
		t.placements[token].bar(atBarrier, 0)
	})
	t.command(start, token)
	t.await("report the held shard as running", func() bool { return t.countReports(token, false) > 0 })
	t.awaitArrival(token, "")
	t.permitAction(token)
	t.awaitWritten(token)
	t.passBarrier(token)
}

func checkCanceled(t *trial) {
	token := t.arrived("0")
	t.endBarrier()
	t.orderBarrier(barrierOrder(weirv1.BarrierAction_BARRIER_ACTION_CANCEL))
	t.awaitResult("canceled")
	t.awaitWork(token)
}

func checkAnswer(t *trial) {
	token := t.arrived("0")
	t.endBarrier()
	t.replaceSession(func() {
		t.send(closing("REPLACED"))
		t.finalAnswer = weirv1.ReportAnswer_REPORT_ANSWER_PASS
	})
	t.awaitResult("completed")
	t.awaitWork(token)
}

func checkStopAtBarrier(t *trial) {
	token := t.arrived("0")
	t.command(stop, token)
	t.awaitReason(token, "")
	t.awaitResult("failed")
}

func (t *trial) awaitCrew(minimum uint64, tokens ...uint64) {
	t.await("send one crew, with the hash of its running set and the lowest number of its shards", func() bool {
		var hash uint64
		for _, token := range tokens {
			hash += fsm.PairHash(fsm.DispatcherID(t.dispatcherOf(token)), fsm.Epoch(token))
		}
		crews := t.lastHeartbeat().GetCrews()
		return len(crews) == 1 && crews[0].GetChangefeedId() == 1 && crews[0].GetSetHash() == hash && crews[0].GetMinimum().GetTs() == minimum
	})
}

func checkWatermark(t *trial) {
	first, second := t.own("0"), t.own("1")
	t.reply(onStream, "0", "9007199254740993") // it does not survive a floating-point number
	t.awaitCrew(0, first, second)
	t.reply(onStream, "1", "20")
	t.awaitCrew(20, first, second)
	t.reply(onStream, "1", "10")
	t.forbid("lowered a shard's number", func() bool {
		return slices.ContainsFunc(t.lastHeartbeat().GetCrews(), func(c *weirv1.Crew) bool { return c.GetMinimum().GetTs() != 20 })
	})
	t.stop(second)
	t.awaitCrew(9007199254740993, first)
}
