package watchdog

import "golang.org/x/sys/unix"

// adoptOrphans makes this process the parent of all descendants whose parents end. The first process of a container may never reap
// them, and a zombie keeps its group from ending.
func adoptOrphans() { _ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0) }
