package history

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Answer is the former name of Response.
//
// Deprecated: Use [Response].
type Answer = Response

// Linger is the former name of MarkAmbiguous.
//
// Deprecated: Use [Recorder.MarkAmbiguous].
func (r *Recorder) Linger(op *Operation) { r.MarkAmbiguous(op) }
