package main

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
	a := &App{stdin: stdin}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := a.input(ctx, 1); !errors.Is(err, context.Canceled) || exitCode(err) != exitInterrupted {
		t.Fatalf("%v", err)
	}
}
