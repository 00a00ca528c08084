//go:build unix

package watchdog

import (
	"errors"
	"os"
	"os/signal"
	"runtime"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
)

// Main is the watchdog process. args are the descriptor of its link to ringkv, the command's path, and the command's arguments.
func Main(args []string) error {
	link, err := openLink(args)
	if err != nil {
		return err
	}
	runtime.LockOSThread()                                     // Linux signals the command when the thread that has started it ends
	signal.Notify(make(chan os.Signal, 1), caughtSignals()...) // the command would inherit ignored signals
	adoptOrphans()
	job, _ := unix.Getpgid(os.Getppid())
	orders := receive[order](link)
	send(link, report{Ready: true})
	first := <-orders
	if first.Term.left() <= 0 { // also if ringkv has ended
		send(link, report{Ended: &Result{Lost: true}})
		return nil
	}
	pid, err := syscall.ForkExec(args[1], args[2:], &syscall.ProcAttr{Env: os.Environ(), Files: []uintptr{0, 1, 2}, Sys: process.Attributes()})
	if err != nil {
		send(link, report{Failed: args[1] + ": " + err.Error()})
		return nil //nolint:nilerr // ringkv prints the report
	}
	send(link, report{Group: pid})
	w := &watchdog{link: link, all: &family{group: group(pid)}, term: first.Term, kill: first.Kill}
	result := w.watch(orders)
	signal.Ignore(syscall.SIGTTOU)
	openTerminal().giveBack(w.all.group, group(job))
	send(link, report{Ended: &result})
	return nil
}

func openLink(args []string) (*os.File, error) {
	if len(args) >= 3 {
		fd, _ := strconv.Atoi(args[0])
		if _, err := unix.Getsockname(fd); fd > 2 && err == nil {
			unix.CloseOnExec(fd)
			return os.NewFile(uintptr(fd), "link"), nil
		}
	}
	return nil, errors.New(`only "ringkv lock" starts ` + Command)
}

// watchdog keeps the deadline of a command that runs.
type watchdog struct {
	link       *os.File
	all        *family
	term, kill instant
	ending     bool // the group has got SIGTERM
	exited     bool // the command's own process has ended
	result     Result
}

// watch returns when the group and its strays have ended.
func (w *watchdog) watch(orders <-chan order) Result {
	exit := make(chan unix.WaitStatus, 1)
	go w.reap(exit)
	for !w.exited || !w.all.ended() {
		if w.term.left() <= 0 && !w.ending {
			w.result.Lost = true
			w.terminate()
		}
		if w.kill.left() <= 0 {
			w.result.Survivors = !kill(w.all)
			break
		}
		select {
		case o, ok := <-orders:
			if !ok { // ringkv was killed
				orders = nil
				w.terminate()
			} else {
				w.obey(o)
			}
		case status := <-exit:
			w.noteExit(status)
			w.terminate() // what it has left behind
		case <-time.After(w.pause()):
		}
	}
	return w.result
}

// pause returns how long watch may wait if nothing happens.
func (w *watchdog) pause() time.Duration {
	if w.ending {
		return min(pollInterval, w.kill.left())
	}
	return w.term.left()
}

func (w *watchdog) obey(o order) {
	switch {
	case o.Signal != 0:
		w.all.signalGroup(o.Signal)
	case w.ending:
		w.kill = min(w.kill, o.Kill)
	default:
		w.term, w.kill = o.Term, o.Kill
	}
}

// terminate asks the group and its strays to end, and starts their grace.
func (w *watchdog) terminate() {
	if !w.ending {
		w.ending, w.kill = true, min(w.kill, now()+instant(MaxGrace))
		w.all.signal(syscall.SIGTERM)
	}
}

func (w *watchdog) noteExit(status unix.WaitStatus) {
	w.exited = true
	if status.Signaled() {
		w.result.Signal = int(status.Signal())
	} else {
		w.result.Code = status.ExitStatus()
	}
}

// reap waits for all children, and passes on what happens to the command's own process.
func (w *watchdog) reap(exit chan<- unix.WaitStatus) {
	for {
		var status unix.WaitStatus
		pid, err := unix.Wait4(-1, &status, unix.WUNTRACED, nil)
		switch {
		case errors.Is(err, unix.EINTR), err == nil && pid != int(w.all.group):
		case err != nil:
			return // there are no children
		case status.Exited(), status.Signaled():
			exit <- status
		case status.Stopped():
			send(w.link, report{Stopped: status.StopSignal()})
		default: // BSD systems take a stop by SIGSTOP for a continuation
			send(w.link, report{Stopped: syscall.SIGSTOP})
		}
	}
}
