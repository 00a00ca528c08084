package storage_test

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// modelBranch is the effect of a branch on the keys that it uses.
type modelBranch struct {
	part  *command.Prepare
	items map[string]*storage.Item // nil: absent
	ttls  map[string]command.TxnOp // the operation that has given a key its TTL, or none

	entries []string // the keys of the entries that its appends have numbered
}

func (m *participant) adopt(b *modelBranch, votedAt command.Millis) {
	for key, it := range b.items {
		_, was := m.items[key]
		switch {
		case it != nil:
			if op, set := b.ttls[key]; set {
				m.punctual[key] = op.Punctual
			}
			if op := b.ttls[key]; op.Punctual {
				if it.ExpiresAt = votedAt + op.TTL; m.behind(*it) {
					it.ExpiresAt = m.horizon.At + 2
				}
			}
			m.set(*it)
		case was:
			m.remove(key)
		}
	}
}

func (m *participant) evaluate(p *command.Prepare, version command.Version) (v *command.Vote, then, otherwise *modelBranch) {
	v = &command.Vote{HasElse: p.HasElse, HasIdempotencyKey: p.IdempotencyKey != nil}
	for _, c := range p.If {
		if c.Range != nil {
			v.If = append(v.If, m.count(c))
			continue
		}
		it, exists := m.items[string(c.Key)]
		holds := map[command.Test]bool{
			command.TestVersion: it.Version == c.Want, command.TestExists: exists, command.TestAbsent: !exists,
			command.TestValue:        exists && string(it.Value) == string(c.Value),
			command.TestVersionIn:    exists && slices.Contains(c.OneOf, it.Version),
			command.TestVersionNotIn: !exists || !slices.Contains(c.OneOf, it.Version),
		}[c.Test]
		if c.Test == command.TestContentType {
			holds = exists && cmp.Or(it.ContentType, "application/octet-stream") == string(c.Value)
		} else if c.Test >= command.TestBounds {
			holds = contentsHold(c, it, exists)
		}
		v.If = append(v.If, command.ConditionResult{Index: c.Index, Holds: holds, Version: it.Version})
	}
	then, v.Then = m.execOps(p, p.Then, version)
	otherwise, v.Else = m.execOps(p, p.Else, version)
	return v, then, otherwise
}

func (m *participant) execOps(p *command.Prepare, ops []command.TxnOp, version command.Version) (*modelBranch, command.BranchVote) {
	b := &modelBranch{part: p, items: map[string]*storage.Item{}, ttls: map[string]command.TxnOp{}}
	var vote command.BranchVote
	for _, op := range ops {
		var res command.OpResult
		failure := m.refuseOp(op, b)
		switch {
		case failure != 0:
		case op.Kind.OnRange():
			res = m.execRange(op, b)
		case op.Kind == command.OpAppend:
			res, failure = m.execAppend(op, b, version)
		case op.Kind == command.OpPatch, op.Kind == command.OpAddField:
			res, failure = m.execEdit(op, b, version)
		default:
			res, failure = m.execKey(op, b, version)
		}
		if failure != 0 {
			stored := m.items[string(op.Key)]
			if op.Kind.OnRange() {
				stored.Version = 0
			}
			return b, command.BranchVote{Failed: &command.FailedOp{Index: op.Index, Key: op.Key, Failure: failure, Version: stored.Version}}
		}
		if p.Protects && op.Kind != command.OpGet && op.Kind != command.OpStat && !op.Kind.OnRange() {
			b.keepProtected(op.Key)
		}
		res.Index, res.Kind, res.Key = op.Index, op.Kind, op.Key
		vote.Results = append(vote.Results, res)
	}
	return b, vote
}

// current returns the item of a key as the branch has left it so far, nil for an absent one.
func (m *participant) current(b *modelBranch, key []byte) *storage.Item {
	if it, touched := b.items[string(key)]; touched {
		return it
	}
	if stored, exists := m.items[string(key)]; exists {
		return &stored
	}
	return nil
}

func (m *participant) execKey(op command.TxnOp, b *modelBranch, version command.Version) (res command.OpResult, _ command.OpFailure) {
	key, now := string(op.Key), m.current(b, op.Key)
	next, failure := execOp(op, now, version, m.clock)
	if failure != 0 {
		return res, failure
	}
	if op.Kind != command.OpGet && op.Kind != command.OpStat {
		b.items[key] = next
		if now == nil || !op.KeepTTL && op.Kind != command.OpAdd {
			b.ttls[key] = op
		}
	}
	if next != nil {
		res.Exists, res.Version = true, next.Version
		if op.Kind == command.OpGet || op.Kind == command.OpAdd {
			res.Value = next.Value
		}
	}
	return res, 0
}

// execOp returns the result of an operation on an item, nil for an absent one.
func execOp(op command.TxnOp, now *storage.Item, version command.Version, clock command.Millis) (*storage.Item, command.OpFailure) {
	next := &storage.Item{Key: op.Key, Version: version}
	switch op.Kind {
	case command.OpGet, command.OpStat:
		return now, 0
	case command.OpTouch:
		if now == nil {
			return nil, command.OpAbsent
		}
		next.Value, next.ContentType = now.Value, now.ContentType
		if op.TTL > 0 {
			next.ExpiresAt = clock + op.TTL
		}
		return next, 0
	case command.OpDelete:
		return nil, 0
	case command.OpPut:
		next.Value, next.ContentType = op.Value, string(op.ContentType)
		if op.TTL > 0 {
			next.ExpiresAt = clock + op.TTL
		}
		if op.KeepTTL && now != nil {
			next.ExpiresAt = now.ExpiresAt
		}
		return next, 0
	}
	n := int64(0)
	if now != nil {
		var err error
		if n, err = strconv.ParseInt(string(now.Value), 10, 64); err != nil || strconv.FormatInt(n, 10) != string(now.Value) {
			return nil, command.OpNotNumber
		}
		next.ExpiresAt, next.ContentType = now.ExpiresAt, now.ContentType
	} else if op.TTL > 0 {
		next.ExpiresAt = clock + op.TTL
	}
	n += op.By
	if op.Min != nil && n < *op.Min || op.Max != nil && n > *op.Max {
		return nil, command.OpOutOfBounds
	}
	next.Value = strconv.AppendInt(nil, n, 10)
	return next, 0
}
