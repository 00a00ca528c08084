package cli

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"strings"

	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/routine"
)

// CanAsk reports whether somebody can see a question and answer it.
func (a *App) CanAsk() bool { return output.IsTerminal(a.Stdin) && output.IsTerminal(a.Stderr) }

// Ask prints a question, and reports whether the answer is yes.
func (a *App) Ask(ctx context.Context, question string) (bool, error) {
	_, _ = fmt.Fprintf(a.Stderr, "%s [y/N] ", question)
	said, err := routine.Await(ctx, func() (string, error) {
		line, _ := bufio.NewReader(a.Stdin).ReadString('\n') // at the end of the input, the answer is no
		return strings.ToLower(strings.TrimSpace(line)), nil
	})
	return said == "y" || said == "yes", err
}

// Confirm returns an error unless the answer to the question is yes. Without a terminal it advises --yes, which the command must have.
func (a *App) Confirm(ctx context.Context, question string) error {
	if !a.CanAsk() {
		return &CodedError{Code: ExitUsage, Err: errors.New("nothing was changed, because there is no terminal to ask: add --yes to confirm")}
	}
	agreed, err := a.Ask(ctx, question)
	if err != nil || agreed {
		return err
	}
	return errors.New("nothing was changed")
}
