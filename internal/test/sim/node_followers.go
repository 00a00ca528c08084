package sim

import (
	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/storage/engine"
)

// followerRead is an attempt of a gateway to read its own replica of a group that another node leads, as package executor does.
type followerRead struct {
	n      *node
	r      *request
	serial int
}

// readAsFollower starts such an attempt. It returns false if the leader cannot be asked.
func (n *node) readAsFollower(r *request) bool {
	r.serial++
	q := &followerRead{n: n, r: r, serial: r.serial}
	if n.worker == nil || n.paused {
		return false
	}
	if n.w.cfg.Bugs.AssumeFollowing && n.readIndex.Leader(r.group) != 0 {
		q.confirmed(1, nil)
	} else if !n.readIndex.ReadAsFollower(r.group, q) {
		n.tickReads() // a leader that was silent is asked again after some ticks
		return false
	}
	n.w.after(r.attemptTimeout, func() { r.attemptTimedOut(q.serial) })
	n.processReadIndex()
	return true
}

// confirmFollowers answers the claims of followers that wait to read.
func (n *node) confirmFollowers(claims []readindex.Claim) []readindex.LeaderState {
	var states []readindex.LeaderState
	for i := range claims {
		states = append(states, n.readIndex.Confirm(&claims[i]))
	}
	return states
}

// confirmed continues the attempt after the leader's answer.
func (q *followerRead) confirmed(index uint64, err error) {
	if err != nil {
		q.forward()
		return
	}
	n := q.n
	if n.w.cfg.Bugs.ReadBehind {
		index = 1
	}
	n.openRead(q.r.group, index, q.keys(), func(v engine.View, ok bool) {
		if !ok {
			q.forward()
		} else if q.isCurrent() {
			n.w.stats.FollowerReads++
			q.r.finish(n.replyFromView(q.r, v))
		}
	})
}

// keys returns the keys that must not be locked.
func (q *followerRead) keys() [][]byte {
	switch {
	case q.r.ignoreLocks, q.n.w.cfg.Bugs.FollowerIgnoresLocks:
		return nil
	case q.r.kind == readKey:
		return [][]byte{q.r.key}
	}
	return q.r.keys
}

// forward sends the request to the leader.
func (q *followerRead) forward() {
	if q.isCurrent() {
		q.n.w.stats.Forwarded++
		q.r.startAttempt()
	}
}

// isCurrent reports whether the attempt has not timed out, and ends it.
func (q *followerRead) isCurrent() bool {
	if q.r.finished || q.r.serial != q.serial {
		return false
	}
	q.r.serial++
	return true
}
