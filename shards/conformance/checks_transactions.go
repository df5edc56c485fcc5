package conformance

import "github.com/weir-project/weir/api/weirv1"

// transactionChecks are for a library that has fenced transactions, and therefore stops them at barriers.
func transactionChecks() []check {
	transacts := with(settings{"barriers": true, "transactions": true})
	return []check{
		{"gate-nested", "An arrival waits for an open transaction, and admits another inside it.", transacts, checkNestedTransaction},
		{"gate-arrive", "An arrival inside a transaction is refused, since it would wait for itself.", transacts, checkArrivalInTransaction},
	}
}

func (t *trial) awaitTransaction(result string) {
	if got := t.awaitCall(onTransacted, "0").Get("result"); got != result {
		t.fail("the transaction has the result %q instead of %q", got, result)
	}
}

func checkNestedTransaction(t *trial) {
	t.reply(onTransaction, "0", hold)
	token := t.own("0")
	t.awaitCall(onTransaction, "0")
	t.orderBarrier(barrierOrder(arrive))
	t.forbid("arrived while a transaction was open", func() bool {
		r, _ := t.barrierReport(waiting, token)
		return r != nil
	})
	t.reply(onTransaction, "0", "nest")
	t.awaitTransaction("committed")
	t.awaitArrival(token, "v0")
	t.passBarrier(token)
}

func checkArrivalInTransaction(t *trial) {
	t.reply(onTransaction, "0", "arrive")
	token := t.own("0")
	t.awaitTransaction("failed")
	t.forbid("asked to open a barrier from inside a transaction", func() bool {
		r, _ := t.barrierReport(weirv1.BarrierSaid_BARRIER_SAID_FOUND, token)
		return r != nil
	})
	t.awaitWork(token)
}
