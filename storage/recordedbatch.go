package storage

import (
	"fmt"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/engine"
)

// maxBatchBytes is the limit of a Batch. It is part of the replicated state machine, as an entry that needs more is refused. It is
// also the limit of the engine of builds up to 0.2.0, which stop at such an entry. So none of them applies what this build refuses.
const maxBatchBytes = 64<<20*15/100 - 4096

// errOverLimit is returned when a write would exceed maxBatchBytes.
var errOverLimit = fmt.Errorf("%w: more than %d bytes in a batch", engine.ErrTooLarge, maxBatchBytes)

// journal is an engine batch that remembers its writes, so that another batch can repeat them. It omits those beyond commitBytes:
// no entry follows them, so they are never repeated.
type journal struct {
	engine.Batch                   // nil while closed
	heads        engine.HeadReader // nil if the batch is none
	writes       []byte            // for each write its kind, key and value
}

// The kinds of writes.
const (
	writeSet byte = iota
	writeCreate
	writeDelete
)

func (j *journal) open(e engine.Engine) {
	j.Batch = e.Batch()
	j.heads, _ = j.Batch.(engine.HeadReader)
}

func (j *journal) close() {
	if j.Batch != nil {
		j.Discard()
	}
	*j = journal{writes: j.writes[:0]}
}

var _ engine.HeadReader = (*journal)(nil)

// GetHead implements engine.HeadReader.
func (j *journal) GetHead(key []byte) ([]byte, int, error) {
	if j.heads != nil {
		return j.heads.GetHead(key)
	}
	value, err := j.Get(key)
	return value, 0, err
}

// Set implements engine.Batch.
func (j *journal) Set(key, value []byte) error { return j.record(writeSet, key, value) }

// Create implements engine.Batch.
func (j *journal) Create(key, value []byte) error { return j.record(writeCreate, key, value) }

// Delete implements engine.Batch.
func (j *journal) Delete(key []byte) error { return j.record(writeDelete, key, nil) }

func (j *journal) record(kind byte, key, value []byte) error {
	switch size := j.Size() + len(key) + len(value) + engine.WriteOverhead; {
	case size > maxBatchBytes:
		return errOverLimit
	case size <= commitBytes:
		j.writes = codec.AppendBytes(codec.AppendBytes(append(j.writes, kind), key), value)
	}
	return j.write(kind, key, value)
}

func (j *journal) write(kind byte, key, value []byte) error {
	switch kind {
	case writeCreate:
		return j.Batch.Create(key, value)
	case writeDelete:
		return j.Batch.Delete(key)
	}
	return j.Batch.Set(key, value)
}

// repeat executes a part of j.writes.
func (j *journal) repeat(writes []byte) error {
	for d := codec.NewDecoder(writes); len(d.Rest) > 0; {
		if err := j.write(d.Byte(), d.Bytes(), d.Bytes()); err != nil {
			return err
		}
	}
	return nil
}
