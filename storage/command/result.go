package command

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
)

// Status is the outcome of a command.
type Status uint8

// String returns the name of the status for logs and tests.
func (s Status) String() string {
	switch s {
	case StatusInvalid:
		return "invalid"
	case StatusCreated:
		return "created"
	case StatusReplaced:
		return "replaced"
	case StatusDeleted:
		return "deleted"
	case StatusAbsent:
		return "absent"
	case StatusConditionFailed:
		return "condition-failed"
	case StatusExpired:
		return "expired"
	case StatusBlocked:
		return "blocked"
	case StatusTxn:
		return "txn"
	case StatusCollected:
		return "collected"
	case StatusLease:
		return "lease"
	case StatusPurged:
		return "purged"
	case StatusRestored:
		return "restored"
	case StatusRestoring:
		return "restoring"
	case StatusChecked:
		return "checked"
	case StatusEpoch:
		return "epoch"
	case StatusSuspended:
		return "suspended"
	case StatusTimeline:
		return "timeline"
	case StatusProtected:
		return "protected"
	}
	return "unknown"
}

// hasReply reports whether a result with this status has a TxnReply.
func (s Status) hasReply() bool { return s == StatusBlocked || s == StatusTxn }

// Result is the result of applying a command. It is the same on every replica. It points into memory of the state machine that
// the next command reuses; use Clone to keep it.
type Result struct {
	Status  Status
	Version Version
	Count   uint32
	Txn     *TxnReply     // StatusTxn, StatusBlocked
	Lease   *LeaseReply   // StatusLease
	Standby *StandbyReply // StatusRestored and StatusConditionFailed, for a step of a standby
	// Successor, for StatusEpoch, is the ID of the cluster that takes over from this one; "" if none is recorded.
	Successor string
	// Waited says that the command has waited for a lock. Only callbacks without a context get it; it is not encoded.
	Waited bool
	// Examined is the length of the stored values that a transaction has parsed or rewritten without returning them, for the estimate of
	// its work. It is not encoded either.
	Examined uint32
}

const resultFormat = 1

// AppendResult appends the encoding of r. r.Txn must be set exactly for StatusBlocked and StatusTxn, r.Lease for StatusLease.
func AppendResult(dst []byte, r Result) []byte {
	dst = append(dst, resultFormat, byte(r.Status))
	dst = binary.AppendUvarint(dst, uint64(r.Version))
	dst = binary.AppendUvarint(dst, uint64(r.Count))
	if r.Status.hasReply() {
		dst = appendReply(dst, r.Txn)
	}
	if r.Status == StatusLease {
		dst = appendLeaseReply(dst, r.Lease)
	}
	if r.Standby != nil {
		dst = appendStandbyReply(dst, r.Standby)
	}
	if r.Successor != "" {
		dst = codec.AppendBytes(dst, []byte(r.Successor))
	}
	return dst
}

// DecodeResult decodes what AppendResult wrote; anything else is ErrMalformed. Byte slices alias b.
func DecodeResult(b []byte) (Result, error) {
	d := NewDecoder(b)
	if d.Byte() != resultFormat {
		d.Fail(codec.ErrFormat)
	}
	r := Result{Status: Status(d.Byte()), Version: Version(d.Uvarint()), Count: d.Uint32()}
	if r.Status > StatusProtected {
		d.Fail(errors.New("unknown status"))
	}
	if r.Status.hasReply() {
		r.Txn = d.reply()
	}
	if r.Status == StatusLease {
		r.Lease = d.leaseReply()
	}
	if len(d.Rest) > 0 && (r.Status == StatusRestored || r.Status == StatusConditionFailed) {
		r.Standby = d.standbyReply()
	}
	if len(d.Rest) > 1 && r.Status == StatusEpoch {
		r.Successor = string(d.Bytes())
	}
	if err := d.Finish(); err != nil {
		return Result{}, Malformed("result", err)
	}
	return r, nil
}

// Clone returns a copy that stays valid. Only the replica that answers a client needs one.
func (r Result) Clone() Result {
	if r.Txn != nil {
		r.Txn = r.Txn.clone()
	}
	return r
}

// clone copies the reply and its vote. InDoubtTxns are immutable, and responses and alarms are not reused.
func (r *TxnReply) clone() *TxnReply {
	if r.Vote == nil {
		own := *r
		return &own
	}
	both := &struct {
		reply TxnReply
		vote  Vote
	}{*r, *r.Vote}
	both.reply.Vote = &both.vote
	both.vote.own()
	return &both.reply
}

// own copies the memory that v refers to.
func (v *Vote) own() {
	v.If = slices.Clone(v.If)
	n := 0
	for _, b := range [...]*BranchVote{&v.Then, &v.Else} {
		if b.Failed != nil {
			n += len(b.Failed.Key)
		}
		for i := range b.Results {
			n += len(b.Results[i].Key) + len(b.Results[i].reused())
		}
	}
	text := make(text, 0, n)
	v.Then.own(&text)
	v.Else.own(&text)
}

func (b *BranchVote) own(t *text) {
	if b.Failed != nil {
		failed := *b.Failed
		failed.Key = t.add(failed.Key)
		b.Failed = &failed
	}
	b.Results = slices.Clone(b.Results)
	for i := range b.Results {
		r := &b.Results[i]
		r.Key = t.add(r.Key)
		if r.reused() != nil {
			r.Value = t.add(r.Value)
		}
	}
}

// reused returns the value if its memory is reused, as that of a sum. A value that was read has its own.
func (r *OpResult) reused() []byte {
	if r.Kind.Traits().Returns == CountedValue {
		return r.Value
	}
	return nil
}

// text is memory for several byte slices, with sufficient capacity.
type text []byte

// add appends v and returns the copy.
func (t *text) add(v []byte) []byte {
	from := len(*t)
	*t = append(*t, v...)
	return (*t)[from:len(*t):len(*t)]
}

// The statuses. The numbers travel between nodes: append only.
const (
	StatusInvalid         Status = 0
	StatusCreated         Status = 1  // put: the key was absent
	StatusReplaced        Status = 2  // put: the key existed
	StatusDeleted         Status = 3  // delete: the key existed
	StatusAbsent          Status = 4  // delete: the key was absent; nothing changed
	StatusConditionFailed Status = 5  // nothing changed; Version is the current one, 0 if the key is absent
	StatusExpired         Status = 6  // expire: Count keys expired
	StatusBlocked         Status = 7  // a transaction holds a lock; nothing changed, Txn.Holder names the transaction
	StatusTxn             Status = 8  // a command about a transaction: Txn has the reply
	StatusCollected       Status = 9  // GC: Count records removed
	StatusLease           Status = 10 // a command about leases: Lease has the reply; expire leases: Count leases and waits ended
	StatusPurged          Status = 11 // purge: Count keys deleted from the engine
	StatusRestored        Status = 12 // restore: the step is done
	StatusRestoring       Status = 13 // a backup is being restored; nothing changed
	StatusChecked         Status = 14 // check: replicas hash their state as of this entry, whose index is Version
	StatusEpoch           Status = 15 // suspend: Version is the partition's epoch now; Count is RestoreLoading during a restore
	StatusSuspended       Status = 16 // the cluster is suspended; nothing changed
	StatusTimeline        Status = 17 // timeline: Version is the entry's term, and Count the ID that this term has
	StatusProtected       Status = 18 // put, delete: nothing changed; Version is the OpFailure of a ProtectedError
)
