package keys

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringkv/ringkv/storage/command"
)

var (
	// ErrLockLost is returned when a client's lock is no longer held under the token. Nothing was done.
	ErrLockLost = errors.New("lock is not held under this token")
	// ErrUpgradePending is returned for a request that members of an older build do not understand. Nothing was done.
	ErrUpgradePending = errors.New("a member runs an older build")
	// ErrBatchFull is returned for a get in a batch whose other gets have used up Batch.TotalBytes.
	ErrBatchFull = errors.New("the values of the batch exceed its limit")
	// ErrDeferred is returned for an operation in a prompt batch that would have to wait. Nothing was done.
	ErrDeferred = errors.New("the operation must be sent alone")
)

// LockHeldError is returned when a client lock was held by others for as long as the request could wait. Nothing was done.
type LockHeldError struct {
	Owner string
	TTL   time.Duration // left to the holder, at least 1 ms
}

func (e *LockHeldError) Error() string {
	return fmt.Sprintf("the lock is held by %q, for another %v unless it is renewed", e.Owner, e.TTL)
}

// ConditionError is returned when a write's condition does not hold; nothing was changed.
type ConditionError struct {
	Version command.Version // the present one, 0 if the key is absent
}

func (e *ConditionError) Error() string {
	return fmt.Sprintf("condition does not hold: the key is at version %d", e.Version)
}
