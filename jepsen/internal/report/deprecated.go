package report

// This file keeps the names that release 0.2.0 exported and that have been replaced.

// Must is the former name of Properties.
//
// Deprecated: Use [Properties].
func Must() map[string]string { return Properties() }

// Unseen is the former name of UnreachedStates.
//
// Deprecated: Use [Many.UnreachedStates].
func (m *Many) Unseen() (list []string) { return m.UnreachedStates() }
