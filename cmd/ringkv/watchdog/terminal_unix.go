//go:build unix

package watchdog

import "golang.org/x/sys/unix"

// terminal is a descriptor of the controlling terminal, or -1 if there is none. Then it has no foreground.
type terminal int

func openTerminal() terminal {
	fd, err := unix.Open("/dev/tty", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
	if err != nil {
		return -1
	}
	return terminal(fd)
}

// foreground returns the group that may use the terminal, 0 if there is none.
func (t terminal) foreground() group {
	id, err := unix.IoctlGetInt(int(t), unix.TIOCGPGRP)
	if err != nil {
		return 0
	}
	return group(id)
}

// give lets g use the terminal. A process in the background must ignore SIGTTOU for that.
func (t terminal) give(g group) { _ = unix.IoctlSetPointerInt(int(t), unix.TIOCSPGRP, int(g)) }

// giveBack gives the terminal to a job after its command has ended, unless a shell has taken it meanwhile. The command may have
// passed it on to a group that has ended too.
func (t terminal) giveBack(command, job group) {
	if g := t.foreground(); g > 0 && (g == command || g.ended()) {
		t.give(job)
	}
}
