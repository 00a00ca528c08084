package api

import (
	"errors"
	"net/http"
)

// Code identifies a kind of error in the HTTP API. Codes are append-only and never change their meaning.
type Code string

// The error codes. PROBLEMS.md explains each of them.
const (
	CodeInvalid         Code = "invalid_request"
	CodeNotFound        Code = "not_found"
	CodeNoRoute         Code = "no_route"
	CodeMethod          Code = "method_not_allowed"
	CodeUnauthorized    Code = "unauthorized"
	CodeForbidden       Code = "forbidden"
	CodeRequestTimeout  Code = "request_timeout"
	CodeConflict        Code = "conflict"
	CodeConditionFailed Code = "condition_failed"
	CodeTooLarge        Code = "too_large"
	CodeUnavailable     Code = "unavailable"
	CodeOverloaded      Code = "overloaded"
	CodeNotReady        Code = "not_ready"
	CodeUnknownOutcome  Code = "unknown_outcome"
	CodeDiskFull        Code = "disk_full"
	CodeCorrupt         Code = "corrupt"
	CodeInternal        Code = "internal"

	CodeTxnNotFound          Code = "txn_not_found"
	CodeIdempotencyInFlight  Code = "idempotency_in_flight"
	CodeIdempotencyKeyReused Code = "idempotency_key_reused"

	CodeNotJSON       Code = "not_json"
	CodeReplacesArray Code = "replaces_array"
	CodeMediaType     Code = "unsupported_media_type"

	CodeLockHeld     Code = "lock_held"
	CodeLockLost     Code = "lock_lost"
	CodeLockNotFound Code = "lock_not_found"

	CodeNodeNotFound Code = "node_not_found"
	CodeLastNode     Code = "last_node"
	CodeNameTaken    Code = "name_taken"
	CodeOldBuilds    Code = "old_builds"

	CodeGiveUpRefused   Code = "give_up_refused"
	CodeReplicasRefused Code = "replicas_refused"
	CodeRegroupRefused  Code = "regroup_refused"
	CodeVacuumRefused   Code = "vacuum_refused"
	CodeChangeUnderWay  Code = "change_under_way"

	CodeUpgradePending Code = "upgrade_pending"
	CodeWrongCluster   Code = "wrong_cluster"

	CodeRestoring Code = "restoring"
	CodeNotEmpty  Code = "not_empty"
	CodeSuspended Code = "suspended"

	CodeOtherHistory Code = "other_history"
	CodeWouldRepeat  Code = "would_repeat"

	CodeProtected         Code = "protected"
	CodeNotAJournal       Code = "not_a_journal"
	CodeRestoreIncomplete Code = "restore_incomplete"

	CodeIndexNotFound Code = "index_not_found"
	CodeIndexExists   Code = "index_exists"
	CodeIndexBuilding Code = "index_building"
	CodeMisfits       Code = "misfits"

	CodeCursorTooOld    Code = "cursor_too_old"
	CodeTooManyRequests Code = "too_many_requests"
)

// Outcome says whether a write that returned an error has taken effect.
type Outcome string

// The outcomes.
const (
	Committed Outcome = "committed" // it took effect
	Aborted   Outcome = "aborted"   // it has no effect, and will have none
	Unknown   Outcome = "unknown"   // it may have taken effect, or may do so later
)

// codeInfo maps a code to its HTTP status and sentinel error.
type codeInfo struct {
	code      Code
	status    int
	title     string
	retryable bool
	outcome   Outcome // of a write
	err       error
}

// codeTable has one row for each code. An error that matches several sentinels gets the first matching row, so rows
// with an unknown outcome come first.
var codeTable = [...]codeInfo{
	{CodeUnknownOutcome, http.StatusGatewayTimeout, "The outcome is not known", false, Unknown, ErrUnknownOutcome},
	{CodeInternal, http.StatusInternalServerError, "Internal error", false, Unknown, ErrInternal},
	{CodeCorrupt, http.StatusInternalServerError, "Data is damaged on this node", false, Unknown, ErrCorrupt},
	{CodeIdempotencyInFlight, http.StatusConflict, "Still running", true, Unknown, ErrInFlight},
	{CodeIdempotencyKeyReused, http.StatusUnprocessableEntity, "Idempotency key reused", false, Aborted, ErrKeyReused},
	{CodeTxnNotFound, http.StatusNotFound, "Transaction not found", false, Aborted, ErrTxnNotFound},
	{CodeLockHeld, http.StatusLocked, "Lock held", true, Aborted, ErrLockHeld},
	{CodeLockLost, http.StatusGone, "Lock lost", false, Aborted, ErrLockLost},
	{CodeLockNotFound, http.StatusNotFound, "Lock not held", false, Aborted, ErrLockNotFound},
	{CodeNodeNotFound, http.StatusNotFound, "Node not found", false, Aborted, ErrNodeNotFound},
	{CodeLastNode, http.StatusConflict, "Last node", false, Aborted, ErrLastNode},
	{CodeNameTaken, http.StatusConflict, "Name taken", false, Aborted, ErrNameTaken},
	{CodeReplicasRefused, http.StatusConflict, "Number of replicas not changed", false, Aborted, ErrReplicasRefused},
	{CodeRegroupRefused, http.StatusConflict, "Cluster not regrouped", false, Aborted, ErrRegroupRefused},
	{CodeVacuumRefused, http.StatusConflict, "Vacuum not started", false, Aborted, ErrVacuumRefused},
	{CodeGiveUpRefused, http.StatusConflict, "Loss of keys not accepted", false, Aborted, ErrGiveUpRefused},
	{CodeChangeUnderWay, http.StatusConflict, "Another change under way", false, Aborted, ErrChangeUnderWay},
	{CodeOldBuilds, http.StatusConflict, "Old builds", false, Aborted, ErrOldBuilds},
	{CodeUpgradePending, http.StatusConflict, "Upgrade not finished", false, Aborted, ErrUpgradePending},
	{CodeRestoring, http.StatusServiceUnavailable, "Restoring a backup", true, Aborted, ErrRestoring},
	{CodeSuspended, http.StatusServiceUnavailable, "Cluster suspended", true, Aborted, ErrSuspended},
	{CodeNotEmpty, http.StatusConflict, "Cluster not empty", false, Aborted, ErrNotEmpty},
	{CodeWouldRepeat, http.StatusConflict, "Effects would be repeated", false, Aborted, ErrWouldRepeat},
	{CodeRestoreIncomplete, http.StatusConflict, "Keys were left out", false, Committed, ErrRestoreIncomplete},
	{CodeProtected, http.StatusConflict, "Key is protected", false, Aborted, ErrProtected},
	{CodeNotAJournal, http.StatusConflict, "Key is no journal", false, Aborted, ErrNotAJournal},
	{CodeOtherHistory, http.StatusConflict, "Another history", false, Aborted, ErrOtherHistory},
	{CodeIndexNotFound, http.StatusNotFound, "Index not found", false, Aborted, ErrIndexNotFound},
	{CodeIndexExists, http.StatusConflict, "Index exists", false, Aborted, ErrIndexExists},
	{CodeIndexBuilding, http.StatusServiceUnavailable, "Index being built", true, Aborted, ErrIndexBuilding},
	{CodeMisfits, http.StatusConflict, "Misfits might match", false, Aborted, ErrMisfits},
	{CodeCursorTooOld, http.StatusGone, "Cursor too old", false, Aborted, ErrCursorTooOld},
	{CodeTooManyRequests, http.StatusTooManyRequests, "Too many requests", true, Aborted, ErrTooManyRequests},
	{CodeNotFound, http.StatusNotFound, "Key not found", false, Aborted, ErrNotFound},
	{CodeConditionFailed, http.StatusPreconditionFailed, "Condition failed", false, Aborted, ErrConditionFailed},
	{CodeNotJSON, http.StatusConflict, "Value is not JSON", false, Aborted, ErrNotJSON},
	{CodeReplacesArray, http.StatusConflict, "Patch would replace an array", false, Aborted, ErrReplacesArray},
	{CodeMediaType, http.StatusUnsupportedMediaType, "Unsupported media type", false, Aborted, ErrMediaType},
	{CodeInvalid, http.StatusBadRequest, "Malformed request", false, Aborted, ErrInvalid},
	{CodeTooLarge, http.StatusRequestEntityTooLarge, "Over a limit", false, Aborted, ErrTooLarge},
	{CodeConflict, http.StatusConflict, "Conflict with other writers", true, Aborted, ErrConflict},
	{CodeUnavailable, http.StatusServiceUnavailable, "No quorum", true, Aborted, ErrUnavailable},
	{CodeOverloaded, http.StatusServiceUnavailable, "Overloaded", true, Aborted, ErrOverloaded},
	{CodeNotReady, http.StatusServiceUnavailable, "Not ready", true, Aborted, ErrNotReady},
	{CodeDiskFull, http.StatusInsufficientStorage, "Out of disk space", false, Aborted, ErrDiskFull},
	{CodeRequestTimeout, http.StatusRequestTimeout, "Request not received in time", true, Aborted, ErrRequestTimeout},
	{CodeNoRoute, http.StatusNotFound, "No such route", false, Aborted, ErrNoRoute},
	{CodeMethod, http.StatusMethodNotAllowed, "Method not allowed", false, Aborted, ErrMethod},
	{CodeWrongCluster, http.StatusMisdirectedRequest, "Another cluster", false, Aborted, ErrWrongCluster},
	{CodeUnauthorized, http.StatusUnauthorized, "No valid access token", false, Aborted, ErrUnauthorized},
	{CodeForbidden, http.StatusForbidden, "Not allowed", false, Aborted, ErrForbidden},
}

// Codes returns all codes in no particular order.
func Codes() []Code {
	codes := make([]Code, 0, len(codeTable))
	for i := range codeTable {
		codes = append(codes, codeTable[i].code)
	}
	return codes
}

// CodeOf returns the code of the first sentinel in the table that err matches, CodeInternal if there is none.
func CodeOf(err error) Code {
	for i := range codeTable {
		if errors.Is(err, codeTable[i].err) {
			return codeTable[i].code
		}
	}
	return CodeInternal
}

// infoOf returns the row of code. An unknown code gets the row of CodeInternal.
func infoOf(code Code) *codeInfo {
	for i := range codeTable {
		if codeTable[i].code == code {
			return &codeTable[i]
		}
	}
	return infoOf(CodeInternal)
}

// Sentinel returns the error for code, nil if this version of the package does not know the code.
func (code Code) Sentinel() error {
	if k := infoOf(code); k.code == code {
		return k.err
	}
	return nil
}

// Status returns the HTTP status for code.
func (code Code) Status() int { return infoOf(code).status }
