//go:build unix && !linux

package watchdog

// adoptOrphans does nothing: the system's first process reaps them.
func adoptOrphans() {}

// strays returns none: without adoptOrphans, nothing shows that a process descends from the command.
func strays(group) []int { return nil }
