package commands

import (
	"slices"

	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/rpc/apierror"
	"github.com/weir-project/weir/internal/rpc/nodewire"
)

// A cluster below the highest feature level may contain servers of an earlier release: 0.1.0 supports level 1, 0.2.0 levels
// up to 3, 0.3.0 up to 4, 0.4.0 up to 5, 0.5.0 up to 6, and 0.6.0 up to 7. This file keeps commands that they cannot decode
// out of the log, and performs the checks that their Apply lacks.

// requireLevel4 must pass before a command of level 4 is proposed. A server of an earlier release would stop at that entry.
func requireLevel4(view *fsm.View) error { return requireLevel(view, fsm.Level4) }

func requireLevel(view *fsm.View, level uint32) error {
	if v := view.RequireLevel(level); !v.OK() {
		return &apierror.RejectedError{Verdict: v}
	}
	return nil
}

// scopeToStore drops a request's table patterns below level 4. The patterns then select only the tables that exist now.
func scopeToStore(view *fsm.View, patterns *weirv1.TablePatterns) fsm.Scope {
	if !view.RequireLevel(fsm.Level4).OK() {
		return fsm.Scope{}
	}
	return nodewire.ToScope(patterns)
}

// checkedResume converts a request to resume a changefeed. At level 1, Apply accepts a rewind across a schema change, so the
// check is made here. A retry skips it, so that it gets its cached verdict.
func checkedResume(view *fsm.View, req *weirv1.ResumeChangefeedRequest) (fsm.Command, error) {
	if req.GetRecopy() {
		return Recopy(view, req)
	}
	command, err := resumeChangefeed(req)
	resume, ok := command.(*fsm.ResumeChangefeed)
	_, repeated := view.Request(fsm.RequestID(req.GetHeader().GetRequestId()))
	if !ok || repeated {
		return command, err
	}
	if err := checkNotBeyondWAL(view, resume); err != nil {
		return nil, err
	}
	if view.Meta().Level >= fsm.Level2 {
		return command, nil
	}
	if v := view.CheckRewind(resume); !v.OK() {
		v.Index = view.Meta().Index
		return nil, &apierror.RejectedError{Verdict: v}
	}
	return command, nil
}

// updatePolicyBelowLevel4 leaves out the settings that the cluster's level lacks, because a server of an earlier release
// would reject their names. Such a setting is zero, so a request may name it only to set it to zero.
func updatePolicyBelowLevel4(view *fsm.View, settings []fsm.PolicySetting) (fsm.Command, error) {
	if slices.ContainsFunc(settings, func(s fsm.PolicySetting) bool { return isSchedulingSetting(s) && s.Value != 0 }) {
		return nil, requireLevel4(view)
	}
	settings = slices.DeleteFunc(settings, isSchedulingSetting)
	// The span settings need level 3. One that is not zero stays in the command, which the caller then rejects; see SetsSpanPolicy.
	if view.Meta().Level < fsm.Level3 {
		settings = slices.DeleteFunc(settings, func(s fsm.PolicySetting) bool { return isSpanSetting(s) && s.Value == 0 })
	}
	update := &fsm.UpdatePolicy{Settings: settings}
	if view.Meta().Level >= fsm.Level2 {
		return update, nil
	}
	return update.Merge(view.Meta().Policy) // level 1 can only replace the whole policy
}

// SetsSpanPolicy reports whether the command gives a field of fsm.SpanPolicy a value other than zero, which needs level 3.
func SetsSpanPolicy(command fsm.Command) bool {
	switch c := command.(type) {
	case *fsm.SetPolicy:
		return c.Policy.Spans != fsm.SpanPolicy{}
	case *fsm.UpdatePolicy:
		return slices.ContainsFunc(c.Settings, func(s fsm.PolicySetting) bool { return isSpanSetting(s) && s.Value != 0 })
	default:
		return false
	}
}

func isSpanSetting(s fsm.PolicySetting) bool {
	return s.Name == "split_rows_per_second" || s.Name == "merge_rows_per_second" || s.Name == "load_window_ms"
}
