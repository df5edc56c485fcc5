package health

import "fmt"

// restoreHold explains why no dispatcher is placed just after a restore.
func (e *evaluation) restoreHold() string {
	return fmt.Sprintf("the cluster was restored, and starts no dispatcher for another %d s, until the leases of its former nodes have "+
		"ended", (e.View.HoldLeftMS()+999)/1000)
}
