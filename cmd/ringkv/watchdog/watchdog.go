// Package watchdog runs a command that must not outlive a lock.
//
//	ringkv ── deadlines, signals ──► watchdog ── starts, signals, reaps ──► the command's process group
//	       ◄─ started, stopped, ended ─┘
//
// Run is ringkv's side. It passes on signals and each new deadline of the lock, and lends the terminal to the command. The watchdog is
// a second process of the same program (Main) in a process group of its own. So it keeps the deadline when ringkv, or ringkv's whole
// job, is stopped or killed. If the watchdog is killed, ringkv kills the command's group.
//
// On Linux the watchdog also ends strays: descendants of the command in other groups of the same session. Processes that leave the
// session are not ended, nor are those that the user may not signal. On systems without process groups there is no watchdog: Run ends
// only the command itself, and only while ringkv runs.
package watchdog

import "time"

// Command is the first argument of a process that must call Main with the other arguments.
const Command = "lock-watchdog"

// Lock is the lock that a command runs under.
type Lock interface {
	// ValidUntil returns until when nobody else can hold the lock, and a channel that is closed at the next renewal.
	ValidUntil() (until time.Time, renewed <-chan struct{})
	// Lost returns a channel that is closed as soon as somebody else may hold the lock.
	Lost() <-chan struct{}
}

// Result says how a command has ended.
type Result struct {
	Code   int // the exit code, if Signal is 0
	Signal int // the number of the signal that ended it
	// Lost means that the command was ended, or not started, because the lock was lost or about to expire.
	Lost bool
	// Survivors means that processes of the group may still run. The lock must not be released.
	Survivors bool
}

// MaxGrace is the time between SIGTERM and SIGKILL, unless the lock ends earlier.
const MaxGrace = 3 * time.Second
