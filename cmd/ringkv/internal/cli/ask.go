package cli

import (
	"bufio"
	"context"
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
