package storage

import (
	"bytes"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/lease"
)

// ErrNotRead is returned by EvaluateReads if the Prepare writes or has a range, or if the ReadSet does not belong to its keys.
var ErrNotRead = errors.New("storage: evaluation needs what was not read")

// EvaluateReads evaluates a read-only Prepare over the ReadSet of its Keys. The result is the vote that the participant would
// have given at the moment of the read; it aliases p and s. It returns ErrNotRead if p writes or s does not match its keys, and
// ErrTooLarge if the gets of both branches return more than MaxApplyBytes.
func EvaluateReads(p *command.Prepare, s *command.ReadSet) (command.Vote, error) {
	keys, locks := p.Keys()
	if p.Writes() || p.HasRanges() || p.IdempotencyKey != nil || len(keys) != len(s.Items) || len(locks) != len(s.FencingTokens) {
		return command.Vote{}, ErrNotRead
	}
	ev := evaluation{read: readSource{keys, locks, s}, prepare: p}
	if err := ev.evalBoth(); err != nil {
		return command.Vote{}, err
	}
	if ev.tooLarge {
		return command.Vote{}, engine.ErrTooLarge
	}
	return ev.vote, nil
}

// readSource reads from a ReadSet.
type readSource struct {
	keys, locks [][]byte // ascending
	set         *command.ReadSet
}

func (s readSource) item(key []byte) (layout.Item, error) {
	i, ok := slices.BinarySearchFunc(s.keys, key, bytes.Compare)
	if !ok {
		return layout.Item{}, ErrNotRead
	}
	it := &s.set.Items[i]
	return layout.Item{Version: it.Version, ContentType: it.ContentType, Length: uint64(len(it.Value)), Inline: it.Value}, nil
}

func (s readSource) head(key []byte) (layout.Item, error) { return s.item(key) }

func (s readSource) value(_ []byte, r *layout.Item) ([]byte, error) { return r.Inline, nil }

func (readSource) scan(command.Span, bool, func([]byte, *layout.Item) (bool, error)) error {
	return ErrNotRead
}

func (s readSource) fencingToken(name []byte) (command.Version, error) {
	i, ok := slices.BinarySearchFunc(s.locks, name, bytes.Compare)
	if !ok {
		return 0, ErrNotRead
	}
	return s.set.FencingTokens[i], nil
}

// ReadKeys reads the items of keys and the fencing tokens of leases at one moment. The result owns its memory. It returns
// ErrTooLarge if the values have more than MaxApplyBytes, because messages between nodes have a limit. It calls admit with the length
// of each value before it allocates that, and an error of admit ends it. The clock of the set is that of the last entry that was applied.
func ReadKeys(r engine.Reader, id ring.PartitionID, keys, locks [][]byte, admit func(bytes int64) error) (command.ReadSet, error) {
	meta, err := layout.ReadMeta(r, id)
	if err != nil {
		return command.ReadSet{}, err
	}
	s := command.ReadSet{Revision: meta.Revision, LastRemoval: meta.LastRemoval, Detailed: true, Clock: meta.Clock}
	see := liveReader{r: r, id: id, threshold: &meta.ExpiryThreshold}
	s.Items = slices.Grow(s.Items, len(keys))
	size := uint64(0)
	for _, key := range keys {
		rec, err := see.get(key)
		if err != nil {
			return command.ReadSet{}, err
		}
		it := command.ReadItem{Version: rec.Version}
		if rec.Exists() {
			it.ContentType, it.ExpiresAt = bytes.Clone(rec.ContentType), rec.ExpiresAt
			if size += rec.Length; size > engine.MaxApplyBytes {
				return command.ReadSet{}, engine.ErrTooLarge
			}
			if err := admit(int64(rec.Length)); err != nil {
				return command.ReadSet{}, err
			}
			if it.Value, err = rec.Value(r, id, key); err != nil {
				return command.ReadSet{}, err
			}
		}
		s.Items = append(s.Items, it)
	}
	for _, name := range locks {
		token, err := lease.FencingToken(r, id, name)
		if err != nil {
			return command.ReadSet{}, err
		}
		s.FencingTokens = append(s.FencingTokens, token)
	}
	return s, nil
}
