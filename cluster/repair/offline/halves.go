package offline

import (
	"context"
	"maps"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// findHalves looks for committed transactions that a participant's replica is too old to have. The records of finished transactions
// do not name their participants, but the prepares in the logs do.
func (s *settler) findHalves(ctx context.Context) error {
	old := func(p ring.PartitionID) bool { return s.members[p] != nil && !s.whole[p] }
	for _, p := range slices.Sorted(maps.Keys(s.members)) {
		prepared := make(map[command.TxnID][]ring.PartitionID)
		err := s.members[p].eachEntry(ctx, 0, func(e *raftlog.Entry) error {
			if e.Type != entryNormal || !command.IsTxn(command.KindOf(e.Data)) {
				return nil
			}
			c, err := command.Decode(e.Data)
			if err != nil {
				return nil //nolint:nilerr // the state machine ignores it as well
			}
			id := c.Txn.ID
			switch {
			case c.Kind == command.KindPrepare && slices.ContainsFunc(c.Txn.Prepare.Participants, old):
				prepared[id] = c.Txn.Prepare.Participants
			case c.Kind == command.KindSingle && len(c.Txn.Prepare.Participants) > 1:
				return s.checkHalf(id, c.Txn.Prepare.Participants, command.Undecided)
			case c.Kind == command.KindCommit || c.Kind == command.KindDecide:
				participants := prepared[id]
				delete(prepared, id)
				return s.checkHalf(id, participants, c.Txn.Decision)
			case c.Kind == command.KindAbort:
				delete(prepared, id)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return s.findKeys(ctx)
}

// checkHalf reports a transaction that committed with a decision, if a participant that has a replica does not know it. Undecided:
// the participants say whether it committed.
func (s *settler) checkHalf(id command.TxnID, participants []ring.PartitionID, d command.Decision) error {
	if len(participants) == 0 || s.txns[id] != nil {
		return nil
	}
	v, err := s.survey(id, participants)
	if err != nil {
		return err
	}
	if d == command.Undecided {
		d = v.decision
	}
	lacking := slices.Concat(v.unknown, v.refused)
	if len(lacking) > 0 && (d == command.DecideThen || d == command.DecideElse) {
		s.report(id, participants[0], slices.Concat(v.written, v.forgotten), lacking)
	}
	return nil
}

// maxKeys limits the keys that are named for each transaction.
const maxKeys = 20

// findKeys names the keys that the reported transactions write.
func (s *settler) findKeys(ctx context.Context) error {
	if len(s.txns) == 0 {
		return nil
	}
	for _, p := range slices.Sorted(maps.Keys(s.members)) {
		err := s.members[p].eachEntry(ctx, 0, func(e *raftlog.Entry) error {
			h, err := command.Inspect(e.Data, nil)
			t := s.txns[h.ID]
			if err != nil || t == nil || h.Kind != command.KindPrepare && h.Kind != command.KindSingle {
				return nil //nolint:nilerr // as above
			}
			_, _ = command.Inspect(e.Data, func(space command.LockSpace, key []byte, exclusive bool) {
				item := space == command.ItemSpace || space == command.RangeSpace // the prefix stands for a range
				if item && exclusive && len(t.Keys) < maxKeys && !slices.Contains(t.Keys, string(key)) {
					t.Keys = append(t.Keys, string(key))
				}
			})
			return nil
		})
		if err != nil {
			return err
		}
	}
	for _, t := range s.txns {
		slices.Sort(t.Keys)
	}
	return nil
}
