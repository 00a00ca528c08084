//go:build unix

package watchdog

import (
	"os"
	"os/exec"
	"os/signal"
	"syscall"

	"golang.org/x/sys/unix"
	"golang.org/x/term"

	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// job makes ringkv's process group and the command's act like one job of a shell: they share the terminal, and stop and continue
// together.
//
// Only one group can have the terminal. If ringkv is a job of its own, the command gets it at once. In a pipeline or a script it stays
// with ringkv's group until the command uses it: the system then stops the command with SIGTTIN or SIGTTOU, and job lends it the
// terminal and continues it. The other processes of ringkv's group get it back in the same way.
type job struct {
	tty          terminal
	own, command group
	signals      chan<- os.Signal     // of ringkv
	forward      func(syscall.Signal) // sends a signal to the command's group

	alone     bool        // ringkv is a job of its own, with the terminal as its input and output
	lent      bool        // the command has had the terminal; ringkv catches SIGTTIN and SIGTTOU since then
	modes     *term.State // of the terminal, before the command had it
	stopping  bool        // ringkv was told to stop, and waits for the command to stop first
	suspended bool        // ringkv has stopped itself, and has not been continued
}

func newJob(cmd *exec.Cmd, signals chan<- os.Signal, forward func(syscall.Signal)) *job {
	own, _ := unix.Getpgid(0)
	return &job{
		tty: openTerminal(), own: group(own), signals: signals, forward: forward,
		alone: own == os.Getpid() && output.IsTerminal(cmd.Stdin) && output.IsTerminal(cmd.Stdout),
	}
}

// started notes the command's group.
func (j *job) started(command group) {
	j.command = command
	j.lendIfWanted()
}

// lendIfWanted lends the terminal to a command that starts or continues, if it is likely to use it.
func (j *job) lendIfWanted() {
	if (j.alone || j.lent) && j.tty.foreground() == j.own {
		j.lend()
	}
}

func (j *job) lend() {
	if !j.lent {
		j.lent = true
		j.modes, _ = term.GetState(int(j.tty)) // nil after a hangup
		signal.Notify(j.signals, syscall.SIGTTIN)
	}
	j.ignoring(syscall.SIGTTOU, func() { j.tty.give(j.command) })
}

func (j *job) takeBack() { j.ignoring(syscall.SIGTTOU, func() { j.tty.give(j.own) }) }

// ignoring ignores s during fn, and catches it afterwards. Go cannot restore the default action.
func (j *job) ignoring(s syscall.Signal, fn func()) {
	signal.Ignore(s)
	fn()
	signal.Notify(j.signals, s)
}

// signaled handles a signal that ringkv has got.
func (j *job) signaled(s syscall.Signal) {
	switch s {
	case syscall.SIGCONT:
		j.stopping = false
		if j.suspended {
			j.suspended = false
			j.lendIfWanted()
			j.forward(s)
		}
	case syscall.SIGTSTP:
		j.stopping = true
		j.forward(s)
	case syscall.SIGTTIN, syscall.SIGTTOU: // another process of ringkv's group has used the terminal
		if j.inForeground() {
			j.takeBack()
			j.own.signal(syscall.SIGCONT)
		} else {
			j.signaled(syscall.SIGTSTP)
		}
	default:
		j.forward(s)
	}
}

func (j *job) inForeground() bool {
	g := j.tty.foreground()
	return g == j.own || g == j.command
}

// stopped handles the stop of the command by s.
func (j *job) stopped(s syscall.Signal) {
	needsTerminal := s == syscall.SIGTTIN || s == syscall.SIGTTOU
	hasTerminal := j.tty.foreground() == j.command
	switch session, _ := unix.Getsid(0); {
	case needsTerminal && j.inForeground():
		j.lend()
		j.forward(syscall.SIGCONT)
	case needsTerminal:
		j.suspend(s)
	case !hasTerminal && !j.stopping: // whoever has stopped the command continues it
	case group(session) == j.own: // there is no shell that could continue the job
		j.stopping = false
		j.forward(syscall.SIGCONT)
	case hasTerminal:
		j.takeBack()
		j.suspend(syscall.SIGTSTP)
	default:
		j.suspend(0) // the sender of SIGTSTP has chosen whom to stop
	}
}

// suspend stops ringkv, and the rest of its group by s unless that is 0. The lock is not renewed until ringkv is continued.
func (j *job) suspend(s syscall.Signal) {
	j.suspended = true
	switch {
	case s == 0:
	case s == syscall.SIGTSTP || j.lent:
		j.ignoring(s, func() { j.own.signal(s) })
	default:
		j.own.signal(s) // ringkv does not catch it, so its parent learns why it stops
		return
	}
	_ = syscall.Kill(os.Getpid(), syscall.SIGSTOP)
}

// end takes the terminal back. A command that was killed had no chance to restore the terminal's modes.
func (j *job) end(killed bool) {
	if j.tty < 0 {
		return
	}
	if j.lent {
		signal.Ignore(syscall.SIGTTOU)
		j.tty.giveBack(j.command, j.own)
		if killed && j.modes != nil && j.tty.foreground() == j.own {
			_ = term.Restore(int(j.tty), j.modes)
		}
	}
	_ = unix.Close(int(j.tty))
}
