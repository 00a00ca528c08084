package fleet

import (
	"context"
	"encoding/json"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/s3test"
	"github.com/ringkv/ringkv/internal/test/testlog"
)

// Archiver is a "ringkv archive run", or the "ringkv standby run" of NewFollower.
type Archiver struct {
	Fleet  *Fleet
	Target string
	Dir    string   // has the target's files
	Key    []string // --key-file, if any
	Flags  []string
	Binary string // the program that it runs

	command string // "archive" or "standby"

	Cmd   *exec.Cmd
	Ended chan struct{} // closed when Cmd has ended
	Log   testlog.Log
}

// NewArchiver returns an archiver that is not started yet. The files of target appear in dir. The end of the test kills it.
func (f *Fleet) NewArchiver(target, dir string, flags ...string) *Archiver {
	a := &Archiver{Fleet: f, Target: target, Dir: dir, Flags: flags, Binary: Binary(f.T), command: "archive"}
	f.T.Cleanup(func() {
		a.End(syscall.SIGKILL)
		if f.T.Failed() {
			f.T.Logf("log of %s run %s:\n%s", a.command, target, Tail(a.Log.String(), 30))
		}
	})
	return a
}

// NewFollower returns the follower that makes f a standby of the archive. It is not started yet. The end of the test kills it.
func (a *Archiver) NewFollower(f *Fleet, flags ...string) *Archiver {
	follower := f.NewArchiver(a.Target, a.Dir, flags...)
	follower.Key, follower.command = a.Key, "standby"
	return follower
}

// Command returns a command for the archive and the nodes of f.
func (a *Archiver) Command(f *Fleet, args ...string) *exec.Cmd {
	cmd := f.Command(context.WithoutCancel(f.T.Context()), f.Nodes, slices.Concat(args, a.Key)...)
	cmd.Path = a.Binary
	cmd.Env = append(cmd.Env, s3test.Env()...)
	return cmd
}

// Must runs Command, requires that it succeeds, and returns its output.
func (a *Archiver) Must(f *Fleet, args ...string) string {
	f.T.Helper()
	out, err := a.Command(f, args...).CombinedOutput()
	if err != nil {
		f.T.Fatalf("ringkv %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// Start starts the archiver, without waiting for its first file.
func (a *Archiver) Start() {
	cmd, ended := a.Command(a.Fleet, slices.Concat([]string{a.command, "run", a.Target}, a.Flags)...), make(chan struct{})
	cmd.Stdout, cmd.Stderr = &a.Log, &a.Log
	if err := cmd.Start(); err != nil {
		a.Fleet.T.Error(err)
		return
	}
	a.Cmd, a.Ended = cmd, ended
	go func() {
		_ = cmd.Wait()
		close(ended)
	}()
}

// End sends a signal, and returns the exit code.
func (a *Archiver) End(s syscall.Signal) int {
	if a.Cmd == nil {
		return 0
	}
	_ = a.Cmd.Process.Signal(s)
	<-a.Ended
	return a.Cmd.ProcessState.ExitCode()
}

// Last returns the time of the last moment, the zero time if there is none.
func (a *Archiver) Last() time.Time {
	var status struct {
		Spans []struct{ From, To time.Time }
	}
	out, _ := a.Command(a.Fleet, "archive", "status", a.Target, "--json").Output()
	if json.Unmarshal(out, &status) != nil || len(status.Spans) == 0 {
		return time.Time{}
	}
	return status.Spans[len(status.Spans)-1].To
}

// AwaitMoment waits for a moment that has everything that was acknowledged before the call, and returns its time. A cut may have begun
// before the call, so that is the second moment.
func (a *Archiver) AwaitMoment(c *client.Client) (at time.Time) {
	a.Fleet.T.Helper()
	for range 2 {
		after := time.Now()
		a.Fleet.Eventually("a new moment", func() bool {
			_, _ = c.Put(a.Fleet.T.Context(), "tick", nil) // a file without changes is not stored
			at = a.Last()
			return at.After(after)
		})
	}
	return at
}

// Files returns the paths of the full and incremental backups in the archive.
func (a *Archiver) Files() []string {
	files, _ := filepath.Glob(filepath.Join(a.Dir, "2*", "*"))
	return files
}
