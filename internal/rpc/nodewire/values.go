package nodewire

import (
	"github.com/weir-project/weir/api/weirv1"
	"github.com/weir-project/weir/fsm"
	"github.com/weir-project/weir/internal/base/advice"
	"github.com/weir-project/weir/internal/base/position"
)

// FromPosition is [position.Encode].
func FromPosition(p fsm.Position) *weirv1.Position { return position.Encode(p) }

// ToPosition is [position.Decode].
func ToPosition(p *weirv1.Position) (fsm.Position, error) { return position.Decode(p) }

// IsZeroPosition is [position.IsZero].
func IsZeroPosition(p *weirv1.Position) bool { return position.IsZero(p) }

// FromSpan encodes a span.
func FromSpan(s fsm.Span) *weirv1.Span {
	return &weirv1.Span{Start: []byte(s.Start), End: []byte(s.End)}
}

// ToSpan decodes a span.
func ToSpan(s *weirv1.Span) fsm.Span {
	return fsm.Span{Start: string(s.GetStart()), End: string(s.GetEnd())}
}

// FromScope encodes a changefeed's table patterns. It returns nil if there are none.
func FromScope(scope fsm.Scope) *weirv1.TablePatterns {
	if scope == (fsm.Scope{}) {
		return nil
	}
	return &weirv1.TablePatterns{Include: scope.Include.All(), Exclude: scope.Exclude.All()}
}

// ToScope decodes a changefeed's table patterns.
func ToScope(p *weirv1.TablePatterns) (scope fsm.Scope) {
	scope.Include = scope.Include.With(p.GetInclude()...)
	scope.Exclude = scope.Exclude.With(p.GetExclude()...)
	return scope
}

// FromParts encodes a message. It returns nil for one that its line of text describes just as well.
func FromParts(m advice.Message) *weirv1.ErrorParts {
	if m == (advice.Message{Summary: m.Summary}) {
		return nil
	}
	return &weirv1.ErrorParts{Summary: m.Summary, Cause: m.Cause, NextStep: m.NextStep, Statement: m.Statement}
}

// ToParts decodes a message. The leader keeps it in memory or in the state, so it is shortened to the length that the state keeps.
func ToParts(p *weirv1.ErrorParts) advice.Message {
	if p.GetSummary() == "" {
		return advice.Message{}
	}
	return advice.Message{Summary: p.GetSummary(), Cause: p.GetCause(), NextStep: p.GetNextStep(), Statement: p.GetStatement()}.Fit()
}
