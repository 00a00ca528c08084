package cli

import (
	"context"
	"errors"
	"io"
	"testing"
)

// TestInputEndsWithItsContext shows that Ctrl-C ends a command that reads standard input, even if that never ends.
func TestInputEndsWithItsContext(t *testing.T) {
	stdin, typed := io.Pipe()
	defer func() { _ = typed.Close() }()
	a := &App{Stdin: stdin}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := a.Input(ctx, 1); !errors.Is(err, context.Canceled) || ExitCode(err) != ExitInterrupted {
		t.Fatalf("%v", err)
	}
}
