package cluster

import (
	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/storage/engine"
)

var (
	// ErrNotFound is returned when a key is absent.
	ErrNotFound = engine.ErrNotFound
	// ErrUnavailable is returned when a partition had no leader that could be reached in time. Nothing was done.
	ErrUnavailable = router.ErrUnavailable
	// ErrNoMajority is returned, with ErrUnavailable or ErrUnknownOutcome, when too few replicas of a partition run.
	ErrNoMajority = router.ErrNoMajority
	// ErrOverloaded is returned when a bounded queue is full. Nothing was done.
	ErrOverloaded = router.ErrOverloaded
	// ErrUnknownOutcome is returned when a write may or may not have been done, now or later.
	ErrUnknownOutcome = router.ErrUnknownOutcome
	// ErrLocked is returned when a transaction in doubt held the key for as long as the request could wait, or too many
	// waited for it already. Nothing was done.
	ErrLocked = worker.ErrLocked
	// ErrLockLost is returned when a client's lock is no longer held under the token. Nothing was done.
	ErrLockLost = keys.ErrLockLost
	// ErrUpgradePending is returned for a request that members of an older build do not understand. Nothing was done.
	ErrUpgradePending = keys.ErrUpgradePending
	// ErrNoMoment is returned for a snapshot whose range changed or was locked in every attempt.
	ErrNoMoment = rangeread.ErrNoMoment
	// ErrBatchFull is returned for a get in a batch whose other gets have used up Batch.TotalBytes.
	ErrBatchFull = keys.ErrBatchFull
	// ErrDeferred is returned for an operation in a prompt batch that would have to wait. Nothing was done.
	ErrDeferred = keys.ErrDeferred
	// ErrSuperseded is returned when another request with the same idempotency key waits for a client's lock.
	ErrSuperseded = worker.ErrSuperseded
	// ErrDiskFull is returned for writes that need space while the leader's disk has too little. Nothing was done.
	ErrDiskFull = diskspace.ErrFull
	// ErrNotMember is returned while a node has not been admitted to a cluster. Nothing was done.
	ErrNotMember = router.ErrNotMember
	// ErrRestoring is returned while a backup is restored into the cluster. Nothing was done.
	ErrRestoring = worker.ErrRestoring
	// ErrSuspended is returned while the cluster is suspended. Nothing was done.
	ErrSuspended = worker.ErrSuspended
	// ErrNotEmpty is returned for a restore into a cluster that has keys, or that another backup is being restored into. Nothing
	// was done.
	ErrNotEmpty = backups.ErrNotEmpty
	// ErrBadBackup is returned for a stream that is no complete and valid backup.
	ErrBadBackup = backups.ErrBadBackup
	// ErrUnknownNode is returned when no member has the number given. Nothing was done.
	ErrUnknownNode = meta.ErrUnknownNode
	// ErrLeft is returned when a node has left the cluster. That is final. Nothing was done.
	ErrLeft = meta.ErrLeft
	// ErrLastNode is returned when no other node could take a node's replicas. Nothing was done.
	ErrLastNode = meta.ErrLastNode
	// ErrNameTaken is returned when a new node would have the name of a member that is alive. Nothing was done.
	ErrNameTaken = meta.ErrNameTaken
	// ErrReplicasRefused is returned when the number of replicas cannot be changed safely. Nothing was done.
	ErrReplicasRefused = meta.ErrReplicasRefused
	// ErrRegroupRefused is returned when a regroup would stall or fill a disk. Nothing was done.
	ErrRegroupRefused = membership.ErrRegroupRefused
	// ErrChangeUnderWay is returned for a regroup or a higher number of replicas while replicas move. Nothing was done.
	ErrChangeUnderWay = membership.ErrChangeUnderWay
	// ErrDuplicateNode is why a node stopped that found another process running with its identity.
	ErrDuplicateNode = membership.ErrDuplicateNode
	// ErrConflictingLog is why a node stopped, and does not start again, whose replica has committed other entries than its leader.
	ErrConflictingLog = local.ErrConflictingLog
	// ErrClosed is returned by a node that is stopping. Nothing was done.
	ErrClosed = router.ErrClosed
)

// OldBuildsError is returned when the feature level cannot rise because members run older builds. Nothing was done.
type OldBuildsError = meta.OldBuildsError

// ReplicasStayError is returned when a node can't be drained or removed, because too few others run. It is an ErrLastNode. Nothing was done.
type ReplicasStayError = meta.ReplicasStayError

// LockHeldError is returned when a client lock was held by others for as long as the request could wait. Nothing was done.
type LockHeldError = keys.LockHeldError

// ConditionError is returned when a write's condition does not hold; nothing was changed.
type ConditionError = keys.ConditionError
