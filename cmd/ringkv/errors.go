package main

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
	exitOK        = 0
	exitError     = 1
	exitUsage     = 2
	exitNotFound  = 3
	exitCondition = 4
	exitUnknown   = 5
	exitConflict  = 6
	exitLock      = 7
	exitLeft      = 8
	exitDiverged  = 9
	// exitSignal is the shell's exit code for a command ended by a signal, whose number is added.
	exitSignal = 128
	// exitInterrupted is the shell's code for Ctrl-C.
	exitInterrupted = exitSignal + int(syscall.SIGINT)
)

// codedError is an error with its own exit code.
type codedError struct {
	code int
	err  error
}

func (e *codedError) Error() string { return e.err.Error() }
func (e *codedError) Unwrap() error { return e.err }

// report prints err, unless it is nil, as text or JSON, and returns its exit code.
func (a *App) report(err error, asJSON bool) int {
	var command commandExit
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &command):
		return int(command)
	case asJSON:
		_ = writeJSON(a.stderr, problemOf(err)) // a failed write to standard error cannot be reported
	default:
		_, _ = fmt.Fprintln(a.stderr, "ringkv:", err)
	}
	return exitCode(err)
}

func exitCode(err error) int {
	var coded *codedError
	switch {
	case errors.As(err, &coded):
		return coded.code
	case errors.Is(err, client.ErrUnknownOutcome): // must come first: the error may also match a later case
		return exitUnknown
	case errors.Is(err, client.ErrNotFound), errors.Is(err, api.ErrTxnNotFound), errors.Is(err, api.ErrLockNotFound),
		errors.Is(err, api.ErrNodeNotFound):
		return exitNotFound
	case errors.Is(err, client.ErrConditionFailed):
		return exitCondition
	case errors.Is(err, client.ErrConflict):
		return exitConflict
	case errors.Is(err, api.ErrLockHeld), errors.Is(err, api.ErrLockLost):
		return exitLock
	case errors.Is(err, api.ErrInvalid), errors.Is(err, api.ErrTooLarge), isUsage(err):
		return exitUsage
	case errors.Is(err, context.Canceled):
		return exitInterrupted
	default:
		return exitError
	}
}

// isUsage recognises cobra's error for an unknown command, which has no type.
func isUsage(err error) bool { return strings.HasPrefix(err.Error(), "unknown command") }

// interrupted reports whether err was caused by the end of ctx.
func interrupted(ctx context.Context, err error) bool {
	return ctx.Err() != nil && errors.Is(err, context.Canceled)
}

// wantsJSON reports whether --json was given. It also checks args, because parsing may have failed before it reached --json.
func wantsJSON(cmd *cobra.Command, args []string) bool {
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
		if problem.Code == api.CodeInternal && exitCode(err) == exitUsage {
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

// commandExit is an exit code for which no error message is printed, such as that of COMMAND.
type commandExit int

func (e commandExit) Error() string { return fmt.Sprintf("exit code %d", int(e)) }
