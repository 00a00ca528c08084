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

// family is the command's group and its strays. Only the watchdog finds the strays.
type family struct {
	group group // its ID is that of the command's process
	gone  bool  // the group has ended
}

// hasGroup reports whether the group has not ended. Strays may outlive it, and a stranger may get its ID meanwhile.
func (f *family) hasGroup() bool {
	f.gone = f.gone || f.group.ended()
	return !f.gone
}

// signalGroup is group.signal, unless the group has ended.
func (f *family) signalGroup(s syscall.Signal) {
	if f.hasGroup() {
		f.group.signal(s)
	}
}

// signal sends s to all processes, and continues those that are stopped.
func (f *family) signal(s syscall.Signal) {
	others := strays(f.group) // first, because a parent that ends during the search hides its children
	f.signalGroup(s)
	for _, pid := range others {
		_ = syscall.Kill(pid, s) // fails if the process has ended
		_ = syscall.Kill(pid, syscall.SIGCONT)
	}
}

// ended reports whether all processes have ended. It searches twice, because one search misses a process whose parent ends meanwhile.
func (f *family) ended() bool {
	for range 2 {
		if f.hasGroup() || len(strays(f.group)) > 0 {
			return false
		}
	}
	return true
}

// processes are a group or a family.
type processes interface {
	signal(syscall.Signal)
	ended() bool
}

// kill ends all of p. It returns false if there are survivors.
func kill(p processes) bool {
	for end := time.Now().Add(killTimeout); !p.ended(); time.Sleep(pollInterval) {
		if time.Now().After(end) {
			return false
		}
		p.signal(syscall.SIGKILL)
	}
	return true
}
