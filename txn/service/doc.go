// Package service runs the transactions of a node. It gives the state machines of package txn a clock, timers and messages. It
// coordinates the transactions that clients send to this node, and recovers abandoned ones. On the node that leads the metadata
// group it also removes dead incarnations. Everything is in memory: if the node dies, any other node can finish its
// transactions from the groups' records.
//
// Each state machine has a task, which serializes its steps by a mutex and executes their effects while it holds the mutex. So
// no effect may block. Lock order: task.mu, Service.mu, replyQueue.mu or contention.mu.
//
// The simulator runs this package. So time, goroutines and waits come from Config.Scheduler, by the rules of package sched. Only
// Close is exempt.
//
// Transactions of conditions and gets need no log entry (read.go).
//
// The use of its keys decides how a transaction prepares (contention.go), and whether it first waits at this node (lines.go).
// The arbiter says when contended requests start (turns.go). One that has lost while it waited is answered by a read (outdated.go).
//
// A group that did not answer until a command's deadline is unavailable (unavailable.go). Transactions with it wait before they
// start, and end without effect at their deadline or when a probe finds no majority. Otherwise each retry of a client would leave
// another unfinished transaction, with locks in other groups. Recoveries that need such a group get half of the places.
// Commands for it wait for the probe too, except a Refuse with which a coordinator asks for the outcome that its client awaits.
//
// Limits of a node: 8,192 unfinished transactions with 256 MiB of keys and values, 8,192 that wait for an unavailable group,
// and 8,192 that wait for a contended key; beyond these ErrOverloaded.
// 100,000 transactions above the watermark, then a new incarnation. 256 recoveries at once.
package service
