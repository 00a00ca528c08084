//go:build unix && !linux

package watchdog

// adoptOrphans does nothing: the system's first process reaps them.
func adoptOrphans() {}
