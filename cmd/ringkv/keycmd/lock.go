package keycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os/exec"
	"slices"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/cmd/ringkv/watchdog"
)

const (
	// lockAnswerTimeout is how much longer than --wait the response may take.
	lockAnswerTimeout = 10 * time.Second
	// unlockTimeout is the time limit for releasing the lock after COMMAND has ended.
	unlockTimeout = 5 * time.Second
	// exitNotStarted is the shell's exit code for a command that could not be started.
	exitNotStarted = 127
)

// lockFlags are the flags of lock.
type lockFlags struct {
	ttl   time.Duration
	wait  time.Duration
	owner string
}

func (a *app) lockCommand() *cobra.Command {
	var f lockFlags
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "lock NAME [-- COMMAND [ARG…]]",
		Short: "Run a command while holding a lock, or show its holder",
		Long: `Acquire a lock, run COMMAND, and release the lock. Without COMMAND, show who
holds the lock.

Only one client in the cluster holds the lock at a time; the others get it in
the order in which they asked. The lock is renewed while COMMAND runs. COMMAND
finds the lock's name in the variable RINGKV_LOCK_NAME and its fencing token in
RINGKV_LOCK_TOKEN. With these, "ringkv txn --if-lock NAME@TOKEN" writes only
while the lock is held.

COMMAND runs in its own process group, and signals are forwarded to that group.
A watchdog process kills the whole group before the lock is free:

  COMMAND has exited, or      SIGTERM, and SIGKILL after 3 s or before the lock
  ringkv is killed            can expire
  the lock is not renewed:    SIGTERM, and SIGKILL before the lock can expire;
  no node answers, or ringkv  between the two is a tenth of the TTL, at most 3 s
  is stopped
  the lock was lost           SIGKILL, as soon as a renewal shows it

COMMAND can use the terminal. Ctrl-Z stops COMMAND and the renewals; continue it
within half of the TTL, or it may be killed.

The program timeout and interactive shells start their own process groups. On
Linux the watchdog kills these groups too. They survive on other systems, and if
the watchdog itself is killed. Daemons (setsid) and processes of other users are
never killed. COMMAND survives if ringkv and its watchdog are both killed or
stopped. On Windows only COMMAND itself is killed, and only while ringkv runs.

The exit code is that of COMMAND, 128 plus the signal that ended it, or 127 if
it could not be started. It is 7 if the lock was not acquired within --wait, or
was lost. Without COMMAND, it is 3 if nobody holds the lock.`,
		Example: cli.Examples("ringkv lock backup -- ./backup.sh", "ringkv lock backup --wait 0s -- ./backup.sh", "ringkv lock backup"),
		Args:    cli.UsageArgs(cobra.MinimumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := f.check(cmd, args); err != nil {
				return cli.UsageError(cmd, err)
			}
			if len(args) == 1 {
				return a.WithTimeout(cmd, unlockTimeout, func(ctx context.Context, c *client.Client) error {
					return a.showLock(ctx, c, args[0])
				})
			}
			return a.lock(cmd, &f, args[0], args[1:])
		},
	})
	cmd.Flags().DurationVar(&f.ttl, "ttl", api.DefaultLockTTL, "lock TTL, renewed while COMMAND runs; 100ms to 24h")
	cmd.Flags().DurationVar(&f.wait, "wait", 0, "how long to wait for the lock; 0s: do not wait (default: no limit)")
	cmd.Flags().StringVar(&f.owner, "owner", "", "name of the holder, shown to others (default: host name and process id)")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "without COMMAND: print the holder as JSON")
	return cmd
}

// check validates the flags and arguments.
func (f *lockFlags) check(cmd *cobra.Command, args []string) error {
	if cmd.ArgsLenAtDash() == 0 {
		return errors.New("the lock's name must come before --: ringkv lock NAME -- COMMAND")
	}
	for _, name := range []string{"ttl", "wait", "owner"} {
		if len(args) == 1 && cmd.Flags().Changed(name) {
			return fmt.Errorf("--%s needs a COMMAND: ringkv lock NAME -- COMMAND", name)
		}
	}
	if cmd.Flags().Changed("owner") && (f.owner == "" || !utf8.ValidString(f.owner)) {
		return fmt.Errorf("--owner %q: must be 1 to 256 bytes of UTF-8; leave it out for the default", f.owner)
	}
	if f.wait < 0 {
		return fmt.Errorf("--wait %v: must be 0s or more", f.wait)
	}
	return nil
}

func (a *app) showLock(ctx context.Context, c *client.Client, name string) error {
	l, err := c.LockState(ctx, name)
	if err != nil {
		return err
	}
	if a.AsJSON {
		return a.PrintJSON(l)
	}
	return a.Printf("held by %s, token %d, for another %v unless it is renewed; %d waiting\n", cli.AppendPlain(nil, l.Owner), l.Token, l.TTL, *l.Waiters)
}

// lock runs argv while holding the named lock.
func (a *app) lock(cmd *cobra.Command, f *lockFlags, name string, argv []string) error {
	if _, err := exec.LookPath(argv[0]); err != nil { // before waiting for the lock
		return &cli.CodedError{Code: exitNotStarted, Err: err}
	}
	c, err := a.DirectClient()
	if err != nil {
		return cli.UsageError(cmd, err)
	}
	defer func() { _ = c.Close() }()
	l, err := acquireLock(cmd, c, f, name)
	if err != nil {
		return a.Explain(err, a.Addrs())
	}
	result, err := a.runLocked(l, cmp.Or(f.ttl, api.DefaultLockTTL), argv)
	ended := exitOf(name, result, err)
	if result.Survivors {
		_, _ = fmt.Fprintln(a.Stderr, "ringkv: processes of the command may still run. End them: the lock is not released, but expires after its TTL")
		return ended
	}
	ctx, cancel := context.WithTimeout(context.Background(), unlockTimeout)
	defer cancel()
	err = l.Unlock(ctx)
	switch {
	case result.Lost:
		return ended
	case errors.Is(err, api.ErrLockLost):
		return &cli.CodedError{Code: cli.ExitLock, Err: err}
	case err != nil:
		_, _ = fmt.Fprintf(a.Stderr, "ringkv: %v\nUnlock failed; the lock expires after its TTL\n", err)
	}
	return ended
}

func acquireLock(cmd *cobra.Command, c *client.Client, f *lockFlags, name string) (*client.Lock, error) {
	opts := []client.LockOption{client.LockTTL(f.ttl)}
	if f.owner != "" {
		opts = append(opts, client.LockOwner(f.owner))
	}
	ctx := cmd.Context()
	if cmd.Flags().Changed("wait") {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, f.wait+lockAnswerTimeout)
		defer cancel()
		opts = append(opts, client.LockWait(f.wait))
	}
	l, err := c.Lock(ctx, name, opts...)
	if cli.Interrupted(cmd.Context(), err) {
		return nil, &cli.CodedError{Code: cli.ExitInterrupted, Err: err}
	}
	return l, err
}

// runLocked runs argv until its process group has ended. It ends the group before a lock with this TTL can expire.
func (a *app) runLocked(l *client.Lock, ttl time.Duration, argv []string) (watchdog.Result, error) {
	//nolint:gosec,noctx // the user chooses the command; signals end it
	cmd := exec.Command(argv[0], argv[1:]...)
	if cmd.Err != nil {
		return watchdog.Result{}, cmd.Err
	}
	cmd.Stdin, cmd.Stdout, cmd.Stderr = a.Stdin, output.Unguarded(a.Stdout), output.Unguarded(a.Stderr)
	cmd.Env = append(slices.Clone(a.Env), cli.LockNameVariable+"="+l.Name(), cli.LockTokenVariable+"="+strconv.FormatUint(uint64(l.Token()), 10))
	return watchdog.Run(cmd, l, min(ttl/10, watchdog.MaxGrace))
}

// exitOf converts the results of runLocked to a CommandExit, or to a *CodedError if the command could not be started or the lock was
// lost. It returns nil for success.
func exitOf(name string, r watchdog.Result, err error) error {
	switch {
	case err != nil:
		return &cli.CodedError{Code: exitNotStarted, Err: err}
	case r.Lost:
		return &cli.CodedError{Code: cli.ExitLock, Err: fmt.Errorf("lock %q was lost or not renewed in time, so the command was ended: %w", name, api.ErrLockLost)}
	case r.Signal != 0:
		return cli.CommandExit(cli.ExitSignal + r.Signal)
	case r.Code != 0:
		return cli.CommandExit(r.Code)
	}
	return nil
}
