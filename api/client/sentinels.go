package client

import "github.com/ringkv/ringkv/api"

// The errors of package api, for errors.Is. Unless stated otherwise, a write that returned the error has had no effect
// and will have none.
var (
	// ErrNotFound is returned when the key is absent.
	ErrNotFound = api.ErrNotFound
	// ErrConditionFailed is returned when IfMatch, IfExists, IfNoneMatch or IfAbsent does not hold. The error then
	// also matches a *ConditionError with the key's current version. It is also returned when a transaction fails; the
	// error then also matches a *TxnFailedError with the reasons.
	ErrConditionFailed = api.ErrConditionFailed
	// ErrNotJSON is returned by Patch when the stored value is not a JSON object. In a transaction, api.FailedNotJSON says so.
	ErrNotJSON = api.ErrNotJSON
	// ErrReplacesArray is returned by Patch when it would replace an array by an object with only numeric names. In a transaction,
	// api.FailedReplacesArray says so.
	ErrReplacesArray = api.ErrReplacesArray
	// ErrUpgradePending is returned for a request that older builds do not understand, while the cluster may still have such members.
	ErrUpgradePending = api.ErrUpgradePending
	// ErrRestoring is returned for keys and locks while a backup is restored into the cluster.
	ErrRestoring = api.ErrRestoring
	// ErrSuspended is returned for keys and locks while an operator has suspended the cluster.
	ErrSuspended = api.ErrSuspended
	// ErrNotEmpty is returned by Restore when the cluster has keys, or when another backup is being restored.
	ErrNotEmpty = api.ErrNotEmpty
	// ErrWouldRepeat is returned by ImportBackup only if a node of 0.9.0 finds that a consumer group would repeat effects.
	ErrWouldRepeat = api.ErrWouldRepeat
	// ErrRestoreIncomplete is returned by ImportBackup and Import when they have left out keys of journals or consumer groups. They have
	// written all other keys.
	ErrRestoreIncomplete = api.ErrRestoreIncomplete
	// ErrProtected is returned for an ordinary write of a journal's counter, or of a consumer group's position or definition.
	ErrProtected = api.ErrProtected
	// ErrNotAJournal is returned for an append to a key that exists, and is not the counter of a journal.
	ErrNotAJournal = api.ErrNotAJournal
	// ErrOtherHistory is returned by Changes for a position of another cluster, or from before a restore.
	ErrOtherHistory = api.ErrOtherHistory
	// ErrNameTaken is returned by a plan that adds a node with the name of a member that is alive.
	ErrNameTaken = api.ErrNameTaken
	// ErrConflict is returned when conflicts with other writers of the same keys continued until the deadline.
	ErrConflict = api.ErrConflict
	// ErrUnknownOutcome is returned when a write may have taken effect, or may do so later.
	ErrUnknownOutcome = api.ErrUnknownOutcome
	// ErrUnavailable is returned when no node could be reached, or when the key's partition has no majority.
	ErrUnavailable = api.ErrUnavailable

	// ErrLockHeld is returned when another holder kept the lock for the whole waiting time. The error also matches a
	// *LockHeldError.
	ErrLockHeld = api.ErrLockHeld
	// ErrLockLost is returned by Unlock when the lock was lost before.
	ErrLockLost = api.ErrLockLost
	// ErrLockNotFound is returned by LockState when the lock is free.
	ErrLockNotFound = api.ErrLockNotFound

	// ErrTxnNotFound is returned by TxnStatus when the id does not exist, belongs to a read-only transaction, or is too
	// old.
	ErrTxnNotFound = api.ErrTxnNotFound
	// ErrKeyReused is returned when the idempotency key was used with another request. That one has finished, and may have taken effect: the
	// error also matches a *KeyReusedError with its status.
	ErrKeyReused = api.ErrKeyReused
	// ErrInFlight is returned when an earlier request with the same idempotency key was still running at the end of
	// the call. The outcome of that request is unknown.
	ErrInFlight = api.ErrInFlight

	// ErrCursorTooOld is returned by Watch and Next if the changes since the cursor are no longer available. Read the
	// keys again, and start a new watch.
	ErrCursorTooOld = api.ErrCursorTooOld

	// ErrIndexNotFound is returned by a query or a total when no index has the name, and by CreateIndex when the index is dropped during its wait.
	ErrIndexNotFound = api.ErrIndexNotFound
	// ErrIndexExists is returned by CreateIndex when the name belongs to an index with another definition.
	ErrIndexExists = api.ErrIndexExists
	// ErrIndexBuilding is returned by a query or a total when the index was still being built at its timeout.
	ErrIndexBuilding = api.ErrIndexBuilding
	// ErrMisfits is returned when a record might match, but has a field that does not fit its type: by a total unless it has
	// api.MisfitsReport, and by a listing or a query with api.MisfitsFail. The error also matches a *MisfitsError.
	ErrMisfits = api.ErrMisfits

	// ErrInvalid is returned for a malformed request, mostly as an *InvalidError. Do not retry it.
	ErrInvalid = api.ErrInvalid
	// ErrTooLarge is returned when a part of the request exceeds its limit, mostly as a *LimitError.
	ErrTooLarge = api.ErrTooLarge
	// ErrUnauthorized is returned when the access token is missing or not valid.
	ErrUnauthorized = api.ErrUnauthorized
	// ErrForbidden is returned when the access token does not permit the call.
	ErrForbidden = api.ErrForbidden
	// ErrWrongCluster is returned, together with ErrUnavailable, when an address leads to another cluster than the client's, and no
	// other node responds.
	ErrWrongCluster = api.ErrWrongCluster

	// ErrDiskFull is returned when a write is refused because disks are nearly full. Reads still work.
	ErrDiskFull = api.ErrDiskFull
	// ErrOverloaded is returned when a bounded queue of the node was full at every attempt.
	ErrOverloaded = api.ErrOverloaded
	// ErrTooManyRequests is returned when a limit of the node, of the token or of a proxy has refused every attempt.
	ErrTooManyRequests = api.ErrTooManyRequests
	// ErrNotReady is returned when the node was starting or stopping at every attempt.
	ErrNotReady = api.ErrNotReady
	// ErrRequestTimeout is returned when the request took too long to arrive at the node.
	ErrRequestTimeout = api.ErrRequestTimeout
	// ErrCorrupt is returned when data on the node's disk failed its checksum. The outcome of a write is unknown.
	ErrCorrupt = api.ErrCorrupt
	// ErrInternal is returned after an error inside the node; see its log. The outcome of a write is unknown.
	ErrInternal = api.ErrInternal
	// ErrNoRoute is returned when the node does not know the request: it is older than this client, or no ringkv.
	ErrNoRoute = api.ErrNoRoute
	// ErrMediaType is returned when the node does not support the format of the request's body.
	ErrMediaType = api.ErrMediaType
	// ErrMethod is returned when the node does not know the request for this path.
	ErrMethod = api.ErrMethod

	// ErrNodeNotFound is returned when no member of the cluster has the given id.
	ErrNodeNotFound = api.ErrNodeNotFound
	// ErrLastNode is returned by DrainNode and RemoveNode when no other node could take the replicas.
	ErrLastNode = api.ErrLastNode
	// ErrReplicasRefused is returned by SetReplicas when the change is not safe, for example with too few nodes.
	ErrReplicasRefused = api.ErrReplicasRefused
	// ErrRegroupRefused is returned by Regroup when that would stall or fill a disk, for example while a node is down.
	ErrRegroupRefused = api.ErrRegroupRefused
	// ErrVacuumRefused is returned by StartVacuum when the vacuum could not succeed, for example while a node is down.
	ErrVacuumRefused = api.ErrVacuumRefused
	// ErrGiveUpRefused is returned by GiveUpLoss when nothing was given up, for example because a replica does not answer.
	ErrGiveUpRefused = api.ErrGiveUpRefused
	// ErrChangeUnderWay is returned by Regroup, and by SetReplicas for a higher number, while replicas move.
	ErrChangeUnderWay = api.ErrChangeUnderWay
	// ErrOldBuilds is returned by FinishUpgrade when some nodes run older builds.
	ErrOldBuilds = api.ErrOldBuilds
)

// The typed errors of package api, for errors.As.
type (
	// ConditionError is an ErrConditionFailed of a single key, with its current version.
	ConditionError = api.ConditionError
	// TxnFailedError lists the conditions of a transaction that did not hold, or the operation that failed.
	TxnFailedError = api.TxnFailedError
	// LockHeldError is an ErrLockHeld with the current holder.
	LockHeldError = api.LockHeldError
	// KeyReusedError is an ErrKeyReused with the status of the earlier request.
	KeyReusedError = api.KeyReusedError
	// MisfitsError is an ErrMisfits with the number of records, and the key of one.
	MisfitsError = api.MisfitsError
	// InvalidError is an ErrInvalid with the place and the reason.
	InvalidError = api.InvalidError
	// LimitError is an ErrTooLarge with the limit.
	LimitError = api.LimitError
	// QuotaError is an ErrTooManyRequests with the limit.
	QuotaError = api.QuotaError
	// TxnError is an error with the id of its transaction.
	TxnError = api.TxnError
)
