// Package report renders run directories as self-contained HTML pages: one run, or the summary of a soak.
// It displays the checkers' results and checks nothing itself.
//
// Fine detail is aggregated rather than dropped, which keeps a page to a few megabytes. Around a violation, every call and
// operation is kept.
package report
