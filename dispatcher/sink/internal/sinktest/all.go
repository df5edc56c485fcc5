package sinktest

import "testing"

// All runs every test of a sink, each over a place of its own.
func All(t *testing.T, place func(testing.TB) *Place) {
	t.Helper()
	for _, one := range []struct {
		name string
		run  func(*testing.T, *Place)
	}{
		{"rows and position commit together", rowsAndPosition},
		{"an upsert leaves other columns alone", otherColumns},
		{"a batch with many changes of one row", manyChangesOfARow},
		{"a stale owner is refused and counted", staleOwner},
		{"a claim of another changefeed is refused", otherChangefeed},
		{"the resume position of an older run is ignored", olderRun},
		{"the lease is asked around the statements", leaseIsAsked},
		{"tokens of accepted writes never decrease", tokensNeverDecrease},
		{"the ledger tells every accepted write", ledgerTells},
		{"a deletion takes the rows of the span", deletion},
		{"a deletion with every kind of key", deletionByKey},
		{"a close waits for a running call", closeWaits},
		{"processes that come first together", firstTogether},
		{"killed while it writes", killedWhileItWrites},
		{"killed while it changes tables", killedWhileItChanges},
		{"an event is written once, with its record", eventOnce},
		{"triggers claim a range of their own", triggers},
		{"a sync point is recorded once", syncPoint},
		{"changes of a table", changesOfATable},
		{"rows after a change", rowsAfterAChange},
		{"a table is created again under an old name", createdAgain},
		{"tables of others are left alone", tablesOfOthers},
		{"a run that begins before a rename", runBeforeRename},
		{"a run that begins before a create", runBeforeCreate},
		{"the key of a split table cannot change", keyOfASplitTable},
		{"a change that cannot be made says what to do", changeThatCannotBeMade},
		{"similar column names", similarColumns},
		{"similar table names", similarTables},
		{"a delete does not cascade", keepsReferencingRows},
		{"the history lists barriers", historyListsBarriers},
		{"claims after a restore", claimsAfterRestore},
		{"the whole shop", wholeShop},
		{"the shop survives handovers", shopHandovers},
		{"random logs", randomLogs},
	} {
		t.Run(one.name, func(t *testing.T) { one.run(t, place(t)) })
	}
}
