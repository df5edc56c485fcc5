package health

import "fmt"

// restoreHold explains why no dispatcher is placed just after a restore. It returns "" at any other time.
func (e *evaluation) restoreHold() string {
	left := e.View.HoldLeftMS()
	if left == 0 {
		return ""
	}
	return fmt.Sprintf("the cluster was restored, and starts no dispatcher for another %d s, until the leases of its former nodes have "+
		"ended; no action is needed", (left+999)/1000)
}
