package command

import (
	"fmt"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// Protect changes an encoded write in place, so that it respects protected keys. It ignores other commands. From feature.ProtectedKeys on,
// a leader calls it for all that it proposes. So no sender can forget it, and the entry says which rule applies.
func Protect(cmd []byte) {
	switch kind := KindOf(cmd); {
	case kind == KindPut, kind == KindDelete:
	case (kind == KindPrepare || kind == KindSingle) && len(cmd) > rejectReasonOffset+1:
		cmd[rejectReasonOffset+1] |= prepareProtects // a YES record stores the Prepare, but not the level
	default:
		return
	}
	cmd[0] = max(cmd[0], firstCommandFormat+byte(feature.ProtectedKeys))
}

// ProtectionOf returns how an ordinary write of a key with this content type fails, 0 if the key is not protected.
func ProtectionOf(contentType []byte) OpFailure {
	switch {
	case !keyformat.IsProtected(contentType):
		return 0
	case keyformat.IsCounter(contentType):
		return OpOnCounter
	}
	return OpOnGroupKey
}

// Refusal returns how an ordinary write fails, or 0. present is the ProtectionOf its key, and contentType is what it would store.
func Refusal(present OpFailure, contentType []byte) OpFailure {
	if present == 0 && keyformat.IsProtected(contentType) {
		return OpProtectedType
	}
	return present
}

// Refusal is the function Refusal for a put or a delete.
func (c *Command) Refusal(present OpFailure) OpFailure {
	if c.Level < feature.ProtectedKeys {
		return 0
	}
	return Refusal(present, []byte(c.ContentType))
}

// ProtectedError is returned for a write that the rules of protected keys refuse. Nothing was changed.
type ProtectedError struct {
	Key     []byte // the prefix if Range is set
	Range   bool
	Failure OpFailure // from OpOnCounter to OpNoJournal
}

// Error names the key and the remedy.
func (e *ProtectedError) Error() string {
	subject := fmt.Sprintf("%.200q is", e.Key)
	if e.Range {
		subject = fmt.Sprintf("the range with prefix %.200q contains", e.Key)
	}
	switch e.Failure {
	case OpOnCounter:
		return subject + ` a journal's counter: use append, or "ringkv journal delete"`
	case OpOnGroupKey:
		return subject + ` a key of a consumer group: use "ringkv group skip", "ringkv group rollback" or "ringkv group delete"`
	case OpNoJournal:
		return subject + ` no journal: if it should be, run "ringkv journal adopt"`
	}
	return fmt.Sprintf("the content type for %.200q is reserved for the keys of journals and consumer groups: choose another one", e.Key)
}
