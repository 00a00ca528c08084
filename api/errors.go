package api

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
)

// Sentinel errors shared by nodes and clients. Each has one Code. Match them with errors.Is.
//
// Unless stated otherwise, a write that returned the error has had no effect and will have none.
var (
	// ErrInvalid is returned for a malformed request. Do not retry it.
	ErrInvalid = errors.New("invalid request")
	// ErrNotFound is returned if the key does not exist.
	ErrNotFound = errors.New("key not found")
	// ErrNoRoute is returned if the API has no such path.
	ErrNoRoute = errors.New("no such route")
	// ErrMethod is returned if the path exists, but not with this method.
	ErrMethod = errors.New("method not allowed")
	// ErrRequestTimeout is returned if the client took too long to send its request.
	ErrRequestTimeout = errors.New("request not received in time")
	// ErrConflict is returned if conflicts with other writers continued until the node's own retries ended.
	ErrConflict = errors.New("conflict")
	// ErrConditionFailed is returned if If-Match or If-None-Match does not hold, if a condition of a transaction was
	// false, or if one of its operations failed.
	ErrConditionFailed = errors.New("condition failed")
	// ErrNotJSON is returned for a PATCH of a value that is not a JSON object.
	ErrNotJSON = errors.New("the stored value is not JSON that can be patched: " + usableJSON)
	// ErrReplacesArray is returned for a PATCH that would replace an array by an object with only numeric names.
	ErrReplacesArray = errors.New("the patch would replace an array by an object with only numeric names")
	// ErrMediaType is returned if the body of a request is in a format that the route does not support.
	ErrMediaType = errors.New("unsupported media type")
	// ErrTxnNotFound is returned for a transaction id that does not exist, belongs to a read-only transaction, or is
	// too old.
	ErrTxnNotFound = errors.New("no such transaction")
	// ErrInFlight is returned while an earlier request with the same idempotency key is running. The outcome of that
	// request, and so of the transaction, is unknown. It is safe to retry.
	ErrInFlight = errors.New("a request with the same idempotency key is still running")
	// ErrKeyReused is returned if the idempotency key was used with a different request before. That request has finished, and may have
	// taken effect: see KeyReusedError.
	ErrKeyReused = errors.New("the idempotency key was used with another request")
	// ErrLockHeld is returned if another holder kept the lock for the whole waiting time.
	ErrLockHeld = errors.New("the lock is held")
	// ErrLockLost is returned if the lock is not held with the given token, or no longer.
	ErrLockLost = errors.New("the lock is not held under this token")
	// ErrLockNotFound is returned if the lock is free.
	ErrLockNotFound = errors.New("nobody holds the lock")
	// ErrNodeNotFound is returned if no member of the cluster has the given id or name.
	ErrNodeNotFound = errors.New("node not found")
	// ErrNameTaken is returned by a plan that adds a node with the name of a member that is alive.
	ErrNameTaken = errors.New("a member that is alive has this name")
	// ErrLastNode is returned for a drain or removal if no other node could take the replicas, or too few others run.
	ErrLastNode = errors.New("no other node could take its replicas")
	// ErrReplicasRefused is returned if the number of replicas cannot be changed safely. The error says why, and what helps.
	ErrReplicasRefused = errors.New("the number of replicas cannot be changed now")
	// ErrRegroupRefused is returned if a regroup would stall or fill a disk. The error says why, and what helps.
	ErrRegroupRefused = errors.New("the cluster cannot be regrouped now")
	// ErrVacuumRefused is returned if a vacuum could not succeed now, for example while a node is down. The error says why, and what helps.
	ErrVacuumRefused = errors.New("the cluster cannot be vacuumed now")
	// ErrGiveUpRefused is returned if lost keys cannot be given up now. The error says why, and what helps.
	ErrGiveUpRefused = errors.New("the loss of keys cannot be accepted now")
	// ErrChangeUnderWay is returned for a regroup or a higher number of replicas while replicas move.
	ErrChangeUnderWay = errors.New("another change is under way")
	// ErrUnauthorized is returned if a request has no access token, or one that is not valid.
	ErrUnauthorized = errors.New("no valid access token")
	// ErrForbidden is returned if the sender may not do this, for example a web page of another origin.
	ErrForbidden = errors.New("not allowed")
	// ErrOldBuilds is returned if the feature level cannot rise because some nodes run older builds.
	ErrOldBuilds = errors.New("the feature level cannot rise yet")
	// ErrUpgradePending is returned for a request that older builds do not understand, while the cluster may still have such members.
	ErrUpgradePending = errors.New("not possible until the upgrade of the cluster is finished")
	// ErrRestoring is returned for keys and locks while a backup is restored into the cluster.
	ErrRestoring = errors.New("a backup is being restored")
	// ErrSuspended is returned for keys and locks while an operator has suspended the cluster.
	ErrSuspended = errors.New("the cluster is suspended")
	// ErrNotEmpty is returned for a restore if the cluster has keys, or if another backup is being restored.
	ErrNotEmpty = errors.New("the cluster is not empty")
	// ErrWouldRepeat is returned only by nodes of 0.9.0, for a restore that would make a consumer group repeat effects.
	ErrWouldRepeat = errors.New("a consumer group would repeat effects")
	// ErrRestoreIncomplete is returned if a restore into a live cluster has left out keys of journals or consumer groups. It has written all
	// other keys.
	ErrRestoreIncomplete = errors.New("the restore is incomplete")
	// ErrProtected is returned for an ordinary write of a journal's counter, or of a consumer group's position or definition.
	ErrProtected = errors.New("the key is protected")
	// ErrNotAJournal is returned for an append to a key that exists, and is not the counter of a journal.
	ErrNotAJournal = errors.New("the key is no journal")
	// ErrOtherHistory is returned for the changes since a position that is not in the cluster's past: it is of another cluster, or the
	// cluster was restored or put back to old copies of its disks.
	ErrOtherHistory = errors.New("the position belongs to another history")
	// ErrIndexNotFound is returned for a query if no index has the name.
	ErrIndexNotFound = errors.New("no such index")
	// ErrIndexExists is returned for the creation of an index if its name belongs to one with another definition.
	ErrIndexExists = errors.New("an index with this name has another definition")
	// ErrIndexBuilding is returned for a query while the leader of a partition lacks the index. It is safe to retry.
	ErrIndexBuilding = errors.New("the index is being built")
	// ErrMisfits is returned with MisfitsFail if a record might match a request, but has a field that does not fit its type.
	ErrMisfits = errors.New("misfits might match")
	// ErrTooLarge is returned if a part of the request exceeds its limit, such as a key, a value or a header.
	ErrTooLarge = errors.New("too large")
	// ErrCursorTooOld is returned for a watch if the changes since its cursor are no longer available. Read the keys
	// again, and start a new watch.
	ErrCursorTooOld = errors.New("the cursor is too old")
	// ErrTooManyRequests is returned if the node has reached its limit of concurrent requests of this kind.
	ErrTooManyRequests = errors.New("too many requests")
	// ErrUnavailable is returned if the key's partition has no leader or no majority.
	ErrUnavailable = errors.New("unavailable")
	// ErrOverloaded is returned if a bounded queue is full.
	ErrOverloaded = errors.New("overloaded")
	// ErrNotReady is returned while a node starts or stops.
	ErrNotReady = errors.New("not ready")
	// ErrUnknownOutcome is returned if a write may have taken effect, or may do so later.
	ErrUnknownOutcome = errors.New("outcome unknown")
	// ErrWrongCluster is returned if the request is for another cluster than that of the node.
	ErrWrongCluster = errors.New("the node belongs to another cluster")
	// ErrDiskFull is returned if a write is refused because disks are nearly full. Reads still work.
	ErrDiskFull = errors.New("out of disk space")
	// ErrCorrupt is returned if data on the node's disk failed its checksum. The data is not served. The outcome of a
	// write is unknown.
	ErrCorrupt = errors.New("data is damaged on this node")
	// ErrInternal is returned after an error inside the node; see its log. The outcome of a write is unknown.
	ErrInternal = errors.New("internal error")
)

// ConditionError is an ErrConditionFailed with the key's current version.
type ConditionError struct {
	Version Version // current version, 0 if the key does not exist
}

func (e *ConditionError) Error() string {
	if e.Version == 0 {
		return "condition failed: the key does not exist"
	}
	return fmt.Sprintf("condition failed: the key has version %d", e.Version)
}

// Is makes errors.Is(err, ErrConditionFailed) hold.
func (e *ConditionError) Is(target error) bool { return target == ErrConditionFailed }

// TxnFailedError is an ErrConditionFailed of a transaction, with the reasons.
type TxnFailedError struct {
	Failed []TxnFailure // all false conditions in order, or the operation that failed
}

func (e *TxnFailedError) Error() string {
	switch len(e.Failed) {
	case 0:
		return ErrConditionFailed.Error()
	case 1:
		return e.Failed[0].String()
	default:
		return fmt.Sprintf("%s (and %d more)", e.Failed[0].String(), len(e.Failed)-1)
	}
}

// Is makes errors.Is(err, ErrConditionFailed) hold.
func (e *TxnFailedError) Is(target error) bool { return target == ErrConditionFailed }

// KeyReusedError is an ErrKeyReused with the status of the earlier request.
type KeyReusedError struct {
	// EarlierStatus is the HTTP status of the earlier request: 200, 201 or 204 if it took effect, 412 if it was refused and changed
	// nothing. It is 0 if the node cannot tell.
	EarlierStatus int
}

func (e *KeyReusedError) Error() string {
	how := "and may have taken effect"
	switch {
	case e.EarlierStatus >= http.StatusBadRequest:
		how = fmt.Sprintf("with status %d and changed nothing", e.EarlierStatus)
	case e.EarlierStatus != 0:
		how = fmt.Sprintf("with status %d and took effect", e.EarlierStatus)
	}
	return fmt.Sprintf("%v: that earlier request has finished %s; this one was not executed", ErrKeyReused, how)
}

// Is makes errors.Is(err, ErrKeyReused) hold.
func (e *KeyReusedError) Is(target error) bool { return target == ErrKeyReused }

// TxnError adds the id of a transaction to an error about it.
type TxnError struct {
	Txn string // the transaction's id, never ""
	Err error
}

func (e *TxnError) Error() string { return fmt.Sprintf("transaction %s: %v", e.Txn, e.Err) }

// Unwrap returns the error without the id.
func (e *TxnError) Unwrap() error { return e.Err }

// LimitError is an ErrTooLarge with the limit.
type LimitError struct {
	What   string // the part that is too large: "key", "value", "content type", "/then/3/key"
	Limit  int64  // in Unit
	Actual int64  // in Unit; 0 if unknown
	Unit   string // "" means bytes
}

func (e *LimitError) Error() string {
	unit := cmp.Or(e.Unit, "bytes")
	if e.Actual == 0 {
		return fmt.Sprintf("%s is larger than %d %s", e.What, e.Limit, unit)
	}
	return fmt.Sprintf("%s of %d %s is larger than %d %s", e.What, e.Actual, unit, e.Limit, unit)
}

// Is makes errors.Is(err, ErrTooLarge) hold.
func (e *LimitError) Is(target error) bool { return target == ErrTooLarge }

// QuotaError is an ErrTooManyRequests with the limit.
type QuotaError struct {
	What  string // what is limited: "watches on this node"
	Limit int64
}

func (e *QuotaError) Error() string { return fmt.Sprintf("limit of %d %s reached", e.Limit, e.What) }

// Is makes errors.Is(err, ErrTooManyRequests) hold.
func (e *QuotaError) Is(target error) bool { return target == ErrTooManyRequests }

// InvalidError is an ErrInvalid with the place and the reason. Where and Detail form a sentence.
type InvalidError struct {
	Where  string // subject of the sentence: `query parameter "limit"`, "header If-Match", "path", "/then/3/by"
	Detail string // its predicate: "must be an integer from 1 to 1000"
}

func (e *InvalidError) Error() string { return e.Where + " " + e.Detail }

// Is makes errors.Is(err, ErrInvalid) hold.
func (e *InvalidError) Is(target error) bool { return target == ErrInvalid }
