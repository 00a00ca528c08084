//go:build unix

package watchdog

import (
	"errors"
	"syscall"
	"time"
)

// group is the ID of a process group.
type group int

const (
	// pollInterval is how often a group that is ending is checked. No event reports the end of a group.
	pollInterval = 5 * time.Millisecond
	// killTimeout is how long processes may take to end after SIGKILL, until they count as survivors.
	killTimeout = 10 * time.Second
)

// signal sends s to all processes of the group. A stopped process acts on a request to end only after it is continued.
func (g group) signal(s syscall.Signal) {
	_ = syscall.Kill(-int(g), s) // fails if the group has ended
	if s == syscall.SIGTERM || s == syscall.SIGINT || s == syscall.SIGHUP || s == syscall.SIGQUIT {
		g.signal(syscall.SIGCONT)
	}
}

// ended reports whether the group has no processes, not even zombies.
func (g group) ended() bool { return errors.Is(syscall.Kill(-int(g), 0), syscall.ESRCH) }

// kill ends the group. It returns false if there are survivors.
func (g group) kill() bool {
	for end := time.Now().Add(killTimeout); !g.ended(); time.Sleep(pollInterval) {
		if time.Now().After(end) {
			return false
		}
		g.signal(syscall.SIGKILL)
	}
	return true
}
