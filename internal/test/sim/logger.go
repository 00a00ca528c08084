package sim

import (
	"context"
	"log/slog"
)

// violationLogger is a slog.Handler. A worker logs a broken rule of the commit protocol with the attribute "rule", and the
// transaction service with "invariant". Both are violations.
type violationLogger struct {
	w    *world
	next slog.Handler // may be nil
}

// Enabled implements slog.Handler.
func (a violationLogger) Enabled(ctx context.Context, l slog.Level) bool {
	return l >= slog.LevelError || a.next != nil && a.next.Enabled(ctx, l)
}

// Handle implements slog.Handler.
func (a violationLogger) Handle(ctx context.Context, r slog.Record) error {
	r.Attrs(func(at slog.Attr) bool {
		if at.Key == "rule" || at.Key == "invariant" {
			a.w.violate("a rule of the commit protocol is broken: %v", at.Value)
		}
		return true
	})
	if a.next == nil || !a.next.Enabled(ctx, r.Level) {
		return nil
	}
	return a.next.Handle(ctx, r)
}

// WithAttrs implements slog.Handler.
func (a violationLogger) WithAttrs(as []slog.Attr) slog.Handler {
	if a.next != nil {
		a.next = a.next.WithAttrs(as)
	}
	return a
}

// WithGroup implements slog.Handler.
func (a violationLogger) WithGroup(name string) slog.Handler {
	if a.next != nil {
		a.next = a.next.WithGroup(name)
	}
	return a
}
