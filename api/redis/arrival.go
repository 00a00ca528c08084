package redis

import "time"

const (
	// staleAfter is the age from which an arrival is worth a system call that may renew it.
	staleAfter = 50 * time.Millisecond
	// A window of TCP, and a full buffer of a client, usually have at least leastWindow bytes, and a multiple of windowUnit.
	leastWindow = 16 << 10
	windowUnit  = 128
	// probeAfter is the age from which an arrival is worth a wait that may renew it.
	probeAfter = time.Second
)

// arrival estimates when the pipeline of a connection has arrived. RESP does not mark a pipeline, and a socket does not tell how long its
// bytes have waited. So the estimate is the last time at which no input was pending between two commands.
type arrival struct {
	client  Client
	at      time.Time
	drained time.Time // when the previous read has left no input pending; zero if it has left some, or has not looked
	bytes   int       // received since the previous read
}

// accept begins the estimate for a new connection, which may have waited during a stall.
func (a *arrival) accept() { a.renew(a.client.LastAwake()) }

// renew begins a new pipeline, none of whose commands has arrived before this time.
func (a *arrival) renew(at time.Time) {
	a.at = at
	a.drained = time.Time{}
	a.bytes = 0
}

func (a *arrival) isStale() bool { return time.Since(a.at) > staleAfter }

// mayBeWindow reports whether the running read has received as many bytes as a window of TCP might have. If the length of all commands
// divides that size, every window ends with a command.
func (a *arrival) mayBeWindow() bool { return a.bytes >= leastWindow && a.bytes%windowUnit == 0 }

// noteRead renews the estimate for a connection that many callers share, and that is never idle. drained is when a read of commands has
// found no further input, or zero. doubtful says that it has probably received a window.
//
// One such read proves little: the rest of a long pipeline may wait at the client for the window of TCP. But two windows in a row rarely
// end with a command by chance.
func (a *arrival) noteRead(drained time.Time, doubtful bool) {
	if !drained.IsZero() && !doubtful && a.drained.After(a.at) {
		a.at = a.drained
	}
	a.drained = drained
	a.bytes = 0
}

// skipWait moves the estimate by the time for which a read of the socket, which began then, has waited for the client.
func (a *arrival) skipWait(began time.Time) {
	end := time.Now()
	if end.Sub(began) > staleAfter { // a shorter read contains no stall, and need not share a mutex with all connections
		end = a.client.LastAwake()
	}
	a.at = a.at.Add(max(end.Sub(began), 0))
}
