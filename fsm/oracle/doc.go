// Package oracle tests the state machine against a simple reference model. It contains only tests.
//
// The model implements the rules a second time with plain maps, slices and linear scans. It shares the command and row types
// with package fsm but no decision logic, and the tests read the real state only through exported methods.
//
// After every command, the verdict and the visible state must equal the model's, and CheckInvariants must pass. A history
// checker also verifies properties that span entries: epochs, confirmed stops, written barriers, positions and
// watermarks.
//
// Reading order: model_test.go (the model's state and common checks), the other model_ files (one per subject),
// compare_test.go, history_test.go, world_test.go (the command generator), oracle_test.go (the properties).
package oracle
