package watch

import (
	"errors"
	"fmt"
)

var (
	// ErrBadCursor is returned for a cursor that is invalid, or for another key or prefix.
	ErrBadCursor = errors.New("not a cursor of this cluster for this prefix")
	// ErrTooOld is returned if changes after the cursor are no longer kept, and for a cursor of another cluster or from before a backup
	// was restored. The client must start a new watch and read all keys again.
	ErrTooOld = errors.New("the cursor is too old: changes since then are no longer kept")
	// ErrLagged closes a watcher that was too slow. It can be resumed from its cursor.
	ErrLagged = errors.New("the watcher fell behind")
	// ErrClosed is returned when the node stops. It also closes the watchers of a node that is cut off from the cluster, which can be
	// resumed at another node, and those of a suspended cluster.
	ErrClosed = errors.New("the node is stopping")
)

// LimitError is returned when a node has too many watchers.
type LimitError struct {
	What  string // "watches on this node", "watches catching up on this node"
	Limit int
}

func (e *LimitError) Error() string { return fmt.Sprintf("%d %s already", e.Limit, e.What) }
