package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

// The exit codes, documented in the help of the root command.
const (
	ExitOK        = 0
	ExitError     = 1
	ExitUsage     = 2
	ExitNotFound  = 3
	ExitCondition = 4
	ExitUnknown   = 5
	ExitConflict  = 6
	ExitLock      = 7
	ExitLeft      = 8
	ExitDiverged  = 9
	// ExitSignal is the shell's exit code for a command ended by a signal, whose number is added.
	ExitSignal = 128
	// ExitInterrupted is the shell's code for Ctrl-C.
	ExitInterrupted = ExitSignal + int(syscall.SIGINT)
)

// CodedError is an error with its own exit code.
type CodedError struct {
	Code int
	Err  error
}

func (e *CodedError) Error() string { return e.Err.Error() }
func (e *CodedError) Unwrap() error { return e.Err }

// Report prints err, unless it is nil, as text or JSON, and returns its exit code.
func (a *App) Report(err error, asJSON bool) int {
	var command CommandExit
	switch {
	case err == nil:
		return ExitOK
	case errors.As(err, &command):
		return int(command)
	case asJSON:
		_ = WriteJSON(a.Stderr, problemOf(err)) // a failed write to standard error cannot be reported
	default:
		_, _ = fmt.Fprintln(a.Stderr, "ringkv:", err)
	}
	return ExitCode(err)
}

// ExitCode returns the exit code for err, which is not nil.
func ExitCode(err error) int {
	var coded *CodedError
	switch {
	case errors.As(err, &coded):
		return coded.Code
	case errors.Is(err, client.ErrUnknownOutcome): // must come first: the error may also match a later case
		return ExitUnknown
	case errors.Is(err, client.ErrNotFound), errors.Is(err, api.ErrTxnNotFound), errors.Is(err, api.ErrLockNotFound),
		errors.Is(err, api.ErrNodeNotFound), errors.Is(err, api.ErrIndexNotFound):
		return ExitNotFound
	case errors.Is(err, client.ErrConditionFailed), errors.Is(err, client.ErrProtected), errors.Is(err, client.ErrNotAJournal):
		return ExitCondition
	case errors.Is(err, client.ErrConflict):
		return ExitConflict
	case errors.Is(err, api.ErrLockHeld), errors.Is(err, api.ErrLockLost):
		return ExitLock
	case errors.Is(err, api.ErrInvalid), errors.Is(err, api.ErrTooLarge), isUsage(err):
		return ExitUsage
	case errors.Is(err, context.Canceled):
		return ExitInterrupted
	default:
		return ExitError
	}
}

// isUsage recognises cobra's error for an unknown command, which has no type.
func isUsage(err error) bool { return strings.HasPrefix(err.Error(), "unknown command") }

// Interrupted reports whether err was caused by the end of ctx.
func Interrupted(ctx context.Context, err error) bool {
	return ctx.Err() != nil && errors.Is(err, context.Canceled)
}

// WantsJSON reports whether --json was given. It also checks args, because parsing may have failed before it reached --json.
func WantsJSON(cmd *cobra.Command, args []string) bool {
	if cmd == nil || cmd.Flags().Lookup("json") == nil {
		return false
	}
	asJSON, err := cmd.Flags().GetBool("json")
	for _, arg := range args {
		if arg == "--" {
			break
		}
		asJSON = asJSON || arg == "--json"
	}
	return err == nil && asJSON
}

// problemOf returns the problem document that a node returned, or else one for an error that occurred here. It adds the outcome
// and the transaction id that the client knows.
func problemOf(err error) *api.Problem {
	text, _, _ := strings.Cut(err.Error(), "\nTry: ")
	failed, isClient := errors.AsType[*client.Error](err)
	problem, ok := errors.AsType[*api.Problem](err)
	if ok {
		problem = new(*problem)
	} else {
		write := isClient && failed.Outcome != ""
		problem = api.NewProblem(err, write)
		if problem.Code == api.CodeInternal && ExitCode(err) == ExitUsage {
			problem = api.NewProblem(&api.InvalidError{Where: "command line"}, false)
		}
		problem.Detail = text
	}
	if isClient {
		problem.Outcome = cmp.Or(failed.Outcome, problem.Outcome)
		problem.Txn = cmp.Or(problem.Txn, failed.Txn)
	}
	problem.Retryable = problem.Retryable && problem.Outcome != api.Unknown
	return problem
}

// CommandExit is an exit code for which no error message is printed, such as that of COMMAND.
type CommandExit int

func (e CommandExit) Error() string { return fmt.Sprintf("exit code %d", int(e)) }
