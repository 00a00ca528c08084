package changelog

import (
	"errors"
)

var (
	// ErrCompacted is returned when some of the requested changes are no longer in the log, or cannot be read.
	ErrCompacted = errors.New("changelog: changes are no longer in the log")
	// ErrNoReplica is returned for a partition without a replica on this node.
	ErrNoReplica = errors.New("changelog: no replica on this node")
	// errNotSealed is returned by DropSealed if Seal was not called since Open, or if the log is closed.
	errNotSealed = errors.New("changelog: no files are sealed")
	// errTorn is returned for a record that is incomplete or damaged.
	errTorn = errors.New("changelog: torn record")
)
