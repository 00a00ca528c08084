package worker

import "time"

// workerTime is the present time of a worker. Its parts only read it.
type workerTime struct {
	now   time.Duration // on the caller's monotonic clock
	ticks int
}

// host is what the groups of a worker share: its time, its configuration, the placement, and the lists in which they
// leave work for it.
type host struct {
	workerTime
	cfg       Config
	placement placement

	scheduled     []*group // groups that may have a Ready
	delayedGroups []*group // groups with delayed work
	delayEnd      time.Duration
	changedStates []ReplicaState // not published yet
}
