// Package process starts, signals and measures child processes. It hides from ringkv's command line how operating
// systems differ in that.
package process

import "time"

// Usage is what a process has used since its start.
type Usage struct {
	PID  int
	CPU  time.Duration // user and system time, in steps of 10 ms
	RSS  int64         // resident memory now, bytes
	Peak int64         // highest resident memory, bytes; 0 if the system does not report it
}
