// Package soak executes composed runs for hours, so that every fault kind meets every workload.
//
// Its only state is the run directories, so an interrupted soak resumes. A failed run keeps its whole directory. A
// successful one keeps its settings, summary, fault log and report. Only a run's own checkers decide whether it passed.
package soak
