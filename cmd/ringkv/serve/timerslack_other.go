//go:build !linux

package serve

// RelaxTimers does nothing: only Linux has timer slack.
func RelaxTimers() {}
