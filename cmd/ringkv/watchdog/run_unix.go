//go:build unix

package watchdog

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
)

// Run runs cmd in a process group of its own, and returns when that group has ended. Of cmd it uses the path, the arguments, the
// environment and the standard streams. Without a renewal the group gets SIGTERM when the lock has only grace left, and SIGKILL when
// that is over. The error says why the command could not be started.
func Run(cmd *exec.Cmd, lock Lock, grace time.Duration) (Result, error) {
	r := &runner{lock: lock, grace: grace, signals: make(chan os.Signal, 16)}
	signal.Notify(r.signals, caughtSignals()...)
	defer signal.Stop(r.signals)
	r.job = newJob(cmd, r.signals, func(s syscall.Signal) { r.send(order{Signal: s}) })
	if err := r.start(cmd); err != nil {
		r.job.end(false)
		return Result{}, fmt.Errorf("start the lock's watchdog: %w", err)
	}
	reports := receive[report](r.link)
	result, err := r.supervise(reports)
	r.job.end(result.Signal != 0 || result.Lost)
	_ = r.watchdog.Process.Kill() // it has nothing left to do
	for range reports {
	}
	_ = r.watchdog.Wait()
	_ = r.link.Close()
	return result, err
}

// caughtSignals returns the signals that must neither end nor stop ringkv or the watchdog. One that is ignored, as SIGHUP under
// nohup, stays ignored for the command too.
func caughtSignals() []os.Signal {
	return slices.DeleteFunc(append(process.ForwardedSignals(), syscall.SIGTSTP, syscall.SIGCONT, syscall.SIGWINCH), signal.Ignored)
}

// runner is ringkv's side of a command that runs.
type runner struct {
	lock     Lock
	grace    time.Duration
	signals  chan os.Signal
	job      *job
	watchdog *exec.Cmd
	link     *os.File
	renewed  <-chan struct{} // closed when the watchdog needs a new deadline
	mayRun   bool            // the watchdog was told to start the command
}

// start starts the watchdog.
func (r *runner) start(cmd *exec.Cmd) error {
	path, err := executable()
	if err != nil {
		return err
	}
	ours, theirs, err := newLink()
	if err != nil {
		return err
	}
	files := append(inheritedFiles(), theirs)
	r.link, r.watchdog = ours, &exec.Cmd{
		Path: path, Args: append([]string{"ringkv", Command, strconv.Itoa(2 + len(files)), cmd.Path}, cmd.Args...), Env: cmd.Env,
		Stdin: cmd.Stdin, Stdout: cmd.Stdout, Stderr: cmd.Stderr, ExtraFiles: files, SysProcAttr: &syscall.SysProcAttr{Setpgid: true},
	}
	if err = r.watchdog.Start(); err != nil {
		files = append(files, ours)
	}
	for _, f := range files {
		_ = f.Close()
	}
	return err
}

// executable returns the path of this program. On Linux that works also if an upgrade has replaced the file, and it gives the watchdog
// another name, so that "killall ringkv" spares it.
func executable() (string, error) {
	const self = "/proc/self/exe"
	if runtime.GOOS != "linux" {
		return os.Executable()
	}
	if _, err := os.Stat(self); err != nil {
		return exec.LookPath(os.Args[0])
	}
	return self, nil
}

// inheritedFiles returns copies of the descriptors from 3 on that ringkv has inherited, up to the first gap. The command inherits
// them too, so the link must not take their place.
func inheritedFiles() (files []*os.File) {
	for fd := uintptr(3); ; fd++ {
		if flags, err := unix.FcntlInt(fd, unix.F_GETFD, 0); err != nil || flags&unix.FD_CLOEXEC != 0 {
			return files
		}
		dup, err := unix.FcntlInt(fd, unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			return files
		}
		files = append(files, os.NewFile(uintptr(dup), "inherited"))
	}
}

// supervise returns when the command's group has ended.
func (r *runner) supervise(reports <-chan report) (Result, error) {
	var (
		signals <-chan os.Signal // nil until the watchdog has reported the command's group
		lost    <-chan struct{}  // nil until the watchdog may start the command
	)
	for {
		renewed := r.renewed
		if r.job.suspended {
			renewed = nil // if ringkv could not stop, a command that stays stopped must not keep the lock
		}
		select {
		case <-renewed:
			r.sendDeadline()
		case <-lost:
			lost, r.renewed = nil, nil
			r.send(order{}) // a deadline in the past
		case s := <-signals:
			r.job.signaled(s.(syscall.Signal))
		case m, ok := <-reports:
			switch {
			case !ok:
				return r.watchdogLost()
			case m.Ready: // from here on the command may run, even if the watchdog is stopped or killed before its next report
				r.mayRun = true
				lost = r.lock.Lost()
				r.sendDeadline()
			case m.Failed != "":
				return Result{}, errors.New(m.Failed)
			case m.Group != 0:
				signals = r.signals
				r.job.started(group(m.Group))
			case m.Ended != nil:
				return *m.Ended, nil
			default:
				r.job.stopped(m.Stopped)
			}
		}
	}
}

func (r *runner) sendDeadline() {
	var until time.Time
	until, r.renewed = r.lock.ValidUntil()
	kill := instantOf(until)
	r.send(order{Term: kill - instant(r.grace), Kill: kill})
}

// send sends an order. Only the watchdog signals the group: after a pause of ringkv, its ID may belong to other processes.
func (r *runner) send(o order) {
	_ = r.watchdog.Process.Signal(syscall.SIGCONT) // somebody may have stopped it
	send(r.link, o)
}

// watchdogLost kills the group of a command whose watchdog was killed. If it has not reported the group, there may be survivors.
func (r *runner) watchdogLost() (Result, error) {
	if !r.mayRun {
		return Result{}, errors.New("the lock's watchdog has ended before it started the command")
	}
	return Result{Signal: int(syscall.SIGKILL), Survivors: r.job.command == 0 || !kill(r.job.command)}, nil
}
