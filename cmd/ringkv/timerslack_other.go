//go:build !linux

package main

// RelaxTimers does nothing: only Linux has timer slack.
func RelaxTimers() {}
