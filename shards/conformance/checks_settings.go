package conformance

import "github.com/weir-project/weir/api/weirv1"

func settingsChecks() []check {
	described := with(settings{"name": "w1", "address": "app:80", "labels": map[string]string{"zone": "a"}, "weight": 250})
	missing := func(t *trial) {
		t.settings = settings{"count": shardCount}
		t.count = 0
	}
	return []check{
		{"identity", "A registration has the name, address, labels and weight.", described, checkIdentity},
		{"host-label", "A worker without a name has the label host.", nil, checkHostLabel},
		{"create-group", "A missing group is created at the start, but not after its removal.", missing, checkCreateGroup},
		{"count-mismatch", "A group of another count ends the worker.", with(settings{"count": 2 * shardCount}), (*trial).awaitFailure},
		{"changed-count", "So does a shard of another count.", with(settings{"count": shardCount}), checkChangedCount},
		{"resize", "A resizable worker takes the count from each placement.", with(settings{"count": 2, "resizable": true}), checkResize},
	}
}

func (t *trial) registration() (first *weirv1.RegisterRequest) {
	t.awaitLease()
	t.do(func() { first = t.registrations[0] })
	return first
}

func checkIdentity(t *trial) {
	r := t.registration()
	if r.GetNode() != Group+"/w1" || r.GetAddress() != "app:80" || r.GetLabels()["zone"] != "a" || r.GetWeight() != 250 {
		t.fail("the registration differs from the settings: %v", r)
	}
}

func checkHostLabel(t *trial) {
	if t.registration().GetLabels()["host"] == "" {
		t.fail("the registration lacks the label host")
	}
}

func checkCreateGroup(t *trial) {
	t.await("create the group", func() bool { return t.count == shardCount })
	t.awaitLease()
	t.endIncarnation(func() { t.count = 0 })
	t.forbid("created a group that had been removed", func() bool { return t.count != 0 })
}

func checkChangedCount(t *trial) {
	t.awaitLease()
	t.do(func() {
		t.count *= 2
		token := t.newToken("0")
		t.placements[token].bar("with another count than the worker's", 0)
		t.order(start, token, t.term, t.index)
	})
	t.awaitFailure()
}

func checkResize(t *trial) {
	if !t.registration().GetResizable() {
		t.fail("the registration lacks resizable")
	}
	t.own("0")
	t.do(func() { t.count = 8 })
	t.own("5")
	if t.awaitCall(onHandler, "0").Get("count") != "4" || t.awaitCall(onHandler, "5").Get("count") != "8" {
		t.fail("a handler has another count than its order")
	}
}
