//go:build unix

package watchdog

import (
	"encoding/json"
	"os"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// order is a message from ringkv to the watchdog. The first one has a deadline, and starts the command.
type order struct {
	Signal syscall.Signal // for the command's group; 0: the order has a deadline
	Term   instant        // when the group gets SIGTERM
	Kill   instant        // when it gets SIGKILL
}

// report is a message from the watchdog to ringkv. It has one field.
type report struct {
	Ready   bool           // the watchdog waits for the first order
	Failed  string         // why the command could not be started
	Group   int            // the command was started in this process group
	Stopped syscall.Signal // this signal has stopped the command
	Ended   *Result        // the group has ended
}

// instant is a time on the system's monotonic clock, which all processes share. A duration would not do: its sender may be stopped
// before it is sent.
type instant time.Duration

func now() instant {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC, &t) // fails only for an unknown clock
	return instant(t.Nano())
}

// instantOf converts t. A pause between its two readings of the clocks makes the result earlier.
func instantOf(t time.Time) instant {
	before := now()
	return before + instant(time.Until(t))
}

func (i instant) left() time.Duration { return time.Duration(i - now()) }

// send sends a message. If the other process has ended, receive reports that.
func send(link *os.File, message any) { _ = json.NewEncoder(link).Encode(message) }

// receive returns the messages of the other process. The channel is closed when that has ended.
func receive[M any](link *os.File) <-chan M {
	messages := make(chan M)
	go func() {
		defer close(messages)
		for d := json.NewDecoder(link); ; {
			var m M
			if d.Decode(&m) != nil {
				return
			}
			messages <- m
		}
	}()
	return messages
}

// newLink returns the two ends of a connection. Child processes do not inherit them.
func newLink() (a, b *os.File, err error) {
	syscall.ForkLock.RLock()
	defer syscall.ForkLock.RUnlock()
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM, 0)
	if err != nil {
		return nil, nil, os.NewSyscallError("socketpair", err)
	}
	unix.CloseOnExec(fds[0])
	unix.CloseOnExec(fds[1])
	return os.NewFile(uintptr(fds[0]), "link"), os.NewFile(uintptr(fds[1]), "link"), nil
}
