package storage_test

import (
	"fmt"
	"strconv"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	counterOf    = "application/vnd.ringkv.journal;id="
	positionType = "application/vnd.ringkv.position"
	groupType    = "application/vnd.ringkv.group"
)

// TestProtectionModel is TestLedgerModel with protected types. The partition reaches feature.ProtectedKeys at some point.
func TestProtectionModel(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		w := newDrawer()
		w.ranges, w.ledgers, w.protection = true, true, true
		w.untilUpgrade = rapid.IntRange(0, 12).Draw(t, "commands before the upgrade")
		checkTxnModel(t, w)
	})
}

func drawStoredType(t *rapid.T) string {
	return rapid.SampledFrom([]string{"", "", "", "", positionType + "s", counterOf + "7", positionType, groupType}).Draw(t, "stored type")
}

// protect adds to a drawn command what a leader and its client would.
func (w *drawer) protect(t *rapid.T, c *command.Command) {
	if c.Kind == command.KindPut {
		c.ContentType = drawStoredType(t)
	}
	w.untilUpgrade--
	if w.untilUpgrade >= 0 {
		return
	}
	if c.Kind == command.KindPut || c.Kind == command.KindDelete {
		c.Level = feature.ProtectedKeys
	}
	if c.Txn != nil && c.Txn.Prepare != nil {
		c.Level, c.Txn.Prepare.Protects = feature.ProtectedKeys, true
	}
}

// protectItems adds the arguments of feature.ProtectedKeys to the items of p.
func (w *drawer) protectItems(t *rapid.T, p *command.Prepare) {
	upgraded := w.untilUpgrade <= 0
	if upgraded && rapid.IntRange(0, 5).Draw(t, "condition on the type?") == 5 {
		want := rapid.SampledFrom([]string{counterOf + "0", counterOf + "7", "application/octet-stream"}).Draw(t, "type")
		p.If = []command.TxnCondition{{Test: command.TestContentType, Key: drawLedgerKey(t), Value: []byte(want)}}
	}
	for _, ops := range [][]command.TxnOp{p.Then, p.Else} {
		for i := range ops {
			op := &ops[i]
			op.Managed = upgraded && rapid.IntRange(0, 3).Draw(t, "managed?") == 3
			switch {
			case op.Kind == command.OpStat && rapid.Bool().Draw(t, "touch?"):
				op.Kind, op.TTL = command.OpTouch, rapid.SampledFrom([]command.Millis{0, 3}).Draw(t, "ttl")
				if p.CheckRanges() != nil {
					op.Kind, op.TTL = command.OpStat, 0
				}
			case op.Kind == command.OpPut, op.Kind == command.OpAppend && rapid.IntRange(0, 9).Draw(t, "typed?") == 9:
				op.ContentType = []byte(drawStoredType(t))
			}
			if op.Kind == command.OpAppend && upgraded {
				op.Edit.Journal = rapid.SampledFrom([]uint64{7, 0xab, 0}).Draw(t, "id")
				op.Edit.AppendOnly = op.Edit.Journal != 0 && rapid.Bool().Draw(t, "append only?")
			}
		}
	}
}

func protectionOf(contentType string) command.OpFailure {
	switch {
	case strings.HasPrefix(contentType, counterOf):
		return command.OpOnCounter
	case contentType == positionType, contentType == groupType:
		return command.OpOnGroupKey
	}
	return 0
}

// refusalOf returns the failure of an ordinary write of an item, which is nil if it is absent.
func refusalOf(now *storage.Item, contentType string) command.OpFailure {
	switch {
	case now != nil && protectionOf(now.ContentType) != 0:
		return protectionOf(now.ContentType)
	case protectionOf(contentType) != 0:
		return command.OpProtectedType
	}
	return 0
}

// noteLevel remembers the last version from below feature.ProtectedKeys.
func (m *participant) noteLevel(c *command.Command) {
	if c.Level >= feature.ProtectedKeys && m.lastUnprotected == nil {
		m.lastUnprotected = new(m.revision)
	}
}

// refuseOp returns the failure of an operation other than an append.
func (m *participant) refuseOp(op command.TxnOp, b *modelBranch) command.OpFailure {
	switch {
	case !b.part.Protects, op.Managed && (op.Kind != command.OpTouch || op.TTL == 0):
	case op.Kind == command.OpGet, op.Kind == command.OpStat, op.Kind == command.OpList, op.Kind == command.OpAppend:
	case op.Kind == command.OpDeleteRange:
		found, _ := m.walk(op.Key, op.Range, opLimit(op.Range))
		for _, key := range found {
			if failure := protectionOf(m.items[key].ContentType); failure != 0 {
				return failure
			}
		}
	default:
		return refusalOf(m.current(b, op.Key), string(op.ContentType))
	}
	return 0
}

// keepProtected removes the TTL of a protected key that the branch has written.
func (b *modelBranch) keepProtected(key []byte) {
	if it := b.items[string(key)]; it != nil && protectionOf(it.ContentType) != 0 {
		it.ExpiresAt, b.ttls[string(key)] = 0, command.TxnOp{}
	}
}

// judgement identifies an append of one vote.
type judgement struct {
	part *command.Prepare
	edit *command.Edit
}

// counterType returns the content type that an append leaves its counter with, or why it fails.
func (m *participant) counterType(op command.TxnOp, b *modelBranch) (string, command.OpFailure) {
	now := m.current(b, op.Key)
	switch {
	case now != nil && protectionOf(now.ContentType) == command.OpOnGroupKey:
		return "", command.OpOnGroupKey
	case protectionOf(string(op.ContentType)) != 0:
		return "", command.OpProtectedType
	case now == nil:
		return fmt.Sprintf("%s%x", counterOf, op.Edit.Journal), 0
	case protectionOf(now.ContentType) != 0:
		return now.ContentType, 0
	}
	id := judgement{b.part, op.Edit}
	if _, voted := m.isJournal[id]; !voted {
		n, err := strconv.Atoi(string(now.Value))
		hasLast := n > 0 && m.current(b, fmt.Appendf(nil, "%s/%019d", op.Key, n)) != nil
		m.isJournal[id] = err == nil && n >= 0 && (hasLast || !op.Edit.AppendOnly && now.Version <= *m.lastUnprotected)
	}
	if !m.isJournal[id] {
		return "", command.OpNoJournal
	}
	return counterOf + "0", 0
}
