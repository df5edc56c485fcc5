package sinktest

import (
	"slices"
	"testing"
)

// All runs the conformance suite, with a new database for each test. If tests are named, it runs only those.
func All(t *testing.T, fixture func(testing.TB) *Fixture, only ...string) {
	t.Helper()
	for _, one := range []struct {
		name string
		run  func(*testing.T, *Fixture)
	}{
		{"rows and position commit together", rowsAndPosition},
		{"an upsert leaves other columns alone", otherColumns},
		{"an update may omit a required column", requiredColumns},
		{"a large transaction is atomic", largeTransaction},
		{"a batch with many changes of one row", manyChangesOfARow},
		{"a stale owner is rejected and counted", staleOwner},
		{"a claim of another changefeed is rejected", otherChangefeed},
		{"the resume position of an older run is ignored", olderRun},
		{"the lease is checked around the statements", leaseIsChecked},
		{"tokens of accepted writes never decrease", tokensNeverDecrease},
		{"the ledger records every accepted write", ledgerRecords},
		{"a deletion removes the rows of the span", deletion},
		{"a deletion with every kind of key", deletionByKey},
		{"a close waits for a running call", closeWaits},
		{"concurrent initialization", concurrentInit},
		{"killed while it writes", killedWhileItWrites},
		{"killed while it changes tables", killedWhileItChanges},
		{"a schema change is applied once, with its record", eventOnce},
		{"triggers claim a range of their own", triggers},
		{"a sync point is recorded once", syncPoint},
		{"a sync point needs a consistent sink", inconsistentSyncPoints},
		{"changes of a table", changesOfATable},
		{"rows after a change", rowsAfterAChange},
		{"a table is created again under an old name", createdAgain},
		{"tables of others are left alone", tablesOfOthers},
		{"a run that begins before a rename", runBeforeRename},
		{"a run that begins before a create", runBeforeCreate},
		{"the key of a split table cannot change", keyOfASplitTable},
		{"an unsupported change reports a remedy", unsupportedChange},
		{"similar column names", similarColumns},
		{"similar table names", similarTables},
		{"a delete does not cascade", keepsReferencingRows},
		{"the history lists barriers", historyListsBarriers},
		{"only the last change of a foreign table keeps its record", foreignRecords},
		{"claims after a restore", claimsAfterRestore},
		{"lost writes are noticed", lostWrites},
		{"lost pages are noticed", lostPages},
		{"a lost schema change is noticed", lostSchemaChange},
		{"a replaced sink is rejected", replacedSink},
		{"a copy resumes", copyResumes},
		{"spans copy concurrently", concurrentCopies},
		{"the first claim of a copy", firstClaim},
		{"a dropped incarnation is fenced", droppedIncarnation},
		{"a streamed batch is atomic", streamedBatch},
		{"a copy without rows", emptyCopy},
		{"unusable names are skipped", unusableNames},
		{"leftovers", leftovers},
		{"a migration keeps rows", migrationKeepsRows},
		{"a migration resets a table", migrationResets},
		{"a migration spares foreign rows", migrationSparesForeignRows},
		{"a migration skips a table", migrationSkipsATable},
		{"a migration with forged types", forgedTypes},
		{"texts that look like SQL", awkwardTexts},
		{"a migration spares a lost table", migrationSparesALostTable},
		{"a migration is replayed", migrationReplayed},
		{"a migration is interrupted", migrationInterrupted},
		{"a mark survives a rename", markSurvivesRename},
		{"a staged copy", stagedCopy},
		{"a staged copy alters the table", stagedCopyAlters},
		{"a reloaded table keeps its rows until the swap", reloadKeepsRows},
		{"a reload that cannot be streamed keeps the rows too", reloadFallsBackToACopy},
		{"a staged copy loses its table", stagingTableDropped},
		{"a staged copy is interrupted at its swap", swapInterrupted},
		{"a replaced replica is in doubt", replacedReplica},
		{"a replica that was swapped out is in doubt", swappedOutReplica},
		{"a replica whose column was swapped out is in doubt", swappedOutColumn},
		{"a replica that was emptied and reloaded is in doubt", reloadedReplica},
		{"a replaced column is in doubt", replacedColumn},
		{"a table that is replaced during a copy", replacedDuringACopy},
		{"barriers cause no doubt", ownChangesCauseNoDoubt},
		{"a replica without an identity", replicaWithoutIdentity},
		{"unique constraints", uniqueConstraints},
		{"domains get their base types", domainsAsBaseTypes},
		{"a long stream", longStream},
		{"large values", largeValues},
		{"permanent errors", permanentErrors},
		{"the whole shop", wholeShop},
		{"the shop survives handovers", shopHandovers},
		{"random logs", randomLogs},
	} {
		if len(only) == 0 || slices.Contains(only, one.name) {
			t.Run(one.name, func(t *testing.T) { one.run(t, fixture(t)) })
		}
	}
}
