package consistentcut

import (
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// InDoubt returns the transactions that are in doubt in a view of a partition.
func InDoubt(view engine.Reader, p ring.PartitionID) ([]*command.InDoubtTxn, error) {
	part, err := storage.OpenPartition(view, p)
	if err != nil {
		return nil, err
	}
	return part.InDoubt(), nil
}

// Settled is a transaction in doubt whose decision is known.
type Settled struct {
	ID       command.TxnID
	Attempt  command.Attempt
	Primary  ring.PartitionID
	Decision command.Decision
}

// Apply returns a view of a partition in which the transactions have committed, and the changes of those commits. Among them are the keys
// that the commits have let expire. TTLs that they set count from the time clock. The locks of other transactions in doubt hide nothing.
func Apply(view engine.Reader, p ring.PartitionID, clock command.Millis, txns []Settled) (engine.Reader, []change.Change, error) {
	if len(txns) == 0 {
		return view, nil, nil
	}
	part, err := storage.OpenPartition(view, p)
	if err != nil {
		return nil, nil, err
	}
	part.RecordChanges()
	o := &overlay{base: view}
	m := part.Meta()
	for _, t := range txns {
		m.Applied++
		res, err := part.Apply(o, m.Applied, m.AppliedTerm, command.Append(nil, &command.Command{
			Kind: command.KindCommit, Clock: clock,
			Txn: &command.Txn{ID: t.ID, Attempt: t.Attempt, Primary: t.Primary, Decision: t.Decision},
		}))
		if err != nil {
			return nil, nil, err
		}
		if res.Txn == nil || res.Txn.Alarm != "" {
			return nil, nil, fmt.Errorf("partition %d cannot commit transaction %v in a backup", p, t.ID)
		}
	}
	changes, err := change.Decode(part.TakeChanges(), 0)
	for i := range changes {
		changes[i].Key = slices.Clone(changes[i].Key)
	}
	return o, changes, errors.Join(err, part.Flush(o))
}
