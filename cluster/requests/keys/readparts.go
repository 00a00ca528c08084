package keys

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"sync"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// maxPartsBytes limits the values in one answer to another node. Larger ones gain nothing from sharing a message.
const maxPartsBytes = 1 << 20

// ReadParts is ReadKeys for many partitions. The replicas of this node share one confirmation, and the other partitions share requests
// to their leaders. It waits for no lock and for no election: the set of a part that it could not read is nil, and the caller must use
// ReadKeys for it. The only errors are those of the claim of ctx.
func (t *Txns) ReadParts(ctx context.Context, parts []command.PartKeys) ([]*command.ReadSet, error) {
	if !t.cfg.Executor.Started() {
		return make([]*command.ReadSet, len(parts)), nil
	}
	reads := make([]executor.KeysRead, len(parts))
	for i, p := range parts {
		reads[i] = executor.KeysRead{Partition: p.Partition, Keys: p.Keys, Follower: t.cfg.Router.Follows(p.Partition)}
	}
	var (
		asked []*leaderParts
		calls sync.WaitGroup
	)
	askLeaders := func() {
		for _, a := range t.byLeader(reads) {
			asked = append(asked, a)
			calls.Go(func() { a.sets, _ = router.CallNode(ctx, t.cfg.Router, a.leader, &t.readParts, 0, a.parts) }) // ReadKeys reports errors
		}
	}
	v := t.cfg.Executor.ViewAll(ctx, reads, askLeaders)
	askLeaders() // for the replicas that have turned out to be behind
	claim := budget.Of(ctx)
	sets, err := t.readShown(v, reads, claim.Take)
	v.Close()
	calls.Wait()
	for _, a := range asked {
		if err == nil {
			err = a.copyTo(sets, claim)
		}
	}
	return sets, err
}

// leaderParts are the parts that another node is asked for.
type leaderParts struct {
	leader ring.NodeID
	at     []int // of each part in the whole read
	parts  []command.PartKeys
	sets   []*command.ReadSet // the answer
}

// byLeader groups the reads that have failed at a follower. It clears Follower, so that each is returned once.
func (t *Txns) byLeader(reads []executor.KeysRead) (all []*leaderParts) {
	for i := range reads {
		r := &reads[i]
		if !r.Failed || !r.Follower {
			continue
		}
		r.Follower = false
		leader := t.cfg.Router.Leader(r.Partition)
		n := slices.IndexFunc(all, func(a *leaderParts) bool { return a.leader == leader })
		if n < 0 {
			if leader == 0 {
				continue
			}
			n, all = len(all), append(all, &leaderParts{leader: leader})
		}
		all[n].at, all[n].parts = append(all[n].at, i), append(all[n].parts, command.PartKeys{Partition: r.Partition, Keys: r.Keys})
	}
	return all
}

// copyTo puts the answer into the sets of the whole read.
func (a *leaderParts) copyTo(sets []*command.ReadSet, claim *budget.Claim) error {
	if len(a.sets) != len(a.parts) {
		return nil
	}
	size := 0
	for i, set := range a.sets {
		if set != nil && len(set.Items) == len(a.parts[i].Keys) {
			sets[a.at[i]], size = set, size+setBytes(set)
		}
	}
	return claim.Take(int64(size))
}

func setBytes(set *command.ReadSet) (n int) {
	for i := range set.Items {
		n += len(set.Items[i].Value)
	}
	return n
}

func (t *Txns) readPartsLocal(ctx context.Context, _ ring.PartitionID, parts []command.PartKeys) ([]*command.ReadSet, error) {
	if !t.cfg.Executor.Started() {
		return nil, router.ErrNotMember
	}
	reads := make([]executor.KeysRead, len(parts))
	for i, p := range parts {
		reads[i] = executor.KeysRead{Partition: p.Partition, Keys: p.Keys}
	}
	v := t.cfg.Executor.ViewAll(ctx, reads, func() {})
	defer v.Close()
	claim, left := budget.Of(ctx), int64(maxPartsBytes)
	return t.readShown(v, reads, func(n int64) error {
		if left -= n; left < 0 {
			return engine.ErrTooLarge
		}
		return claim.Take(n)
	})
}

// readShown reads the parts that v shows. It leaves out one that fails, unless memory is lacking.
func (t *Txns) readShown(v engine.View, reads []executor.KeysRead, admit func(int64) error) ([]*command.ReadSet, error) {
	sets, room := make([]*command.ReadSet, len(reads)), make([]command.ReadSet, len(reads))
	for i := range reads {
		if reads[i].Failed {
			continue
		}
		var err error
		switch room[i], err = t.cfg.readSet(v, reads[i].Partition, reads[i].Clock, reads[i].Keys, nil, admit); {
		case err == nil:
			sets[i] = &room[i]
		case errors.Is(err, budget.ErrExhausted), errors.Is(err, budget.ErrTooLarge):
			return nil, err
		}
	}
	return sets, nil
}

// encodeParts encodes for each part its partition, the number of its keys, and those.
func encodeParts(p ring.PartitionID, parts []command.PartKeys) []byte {
	b := router.AppendPartition(make([]byte, 0, 256), p)
	for _, part := range parts {
		b = codec.AppendUvarints(b, uint64(part.Partition), uint64(len(part.Keys)))
		for _, key := range part.Keys {
			b = codec.AppendBytes(b, key)
		}
	}
	return b
}

func decodeParts(b []byte) (parts []command.PartKeys, err error) {
	d := codec.NewDecoder(b)
	for len(d.Rest) > 0 && d.Err == nil {
		part := command.PartKeys{Partition: NextPartition(&d)}
		for n := d.Uvarint(); n > 0 && d.Err == nil; n-- {
			part.Keys = append(part.Keys, d.Bytes())
		}
		parts = append(parts, part)
	}
	if d.Err != nil {
		return nil, router.ErrMalformed
	}
	return parts, nil
}

// encodeSets encodes each set after its length. A nil set has the length 0.
func encodeSets(sets []*command.ReadSet) (b []byte) {
	var one []byte
	for _, set := range sets {
		if one = one[:0]; set != nil {
			one = command.AppendReadSet(one, set)
		}
		b = append(binary.AppendUvarint(b, uint64(len(one))), one...)
	}
	return b
}

func decodeSets(b []byte) (sets []*command.ReadSet, err error) {
	d := codec.NewDecoder(b)
	for len(d.Rest) > 0 && d.Err == nil {
		var set *command.ReadSet
		if one := d.Bytes(); len(one) > 0 {
			set = new(command.ReadSet)
			if *set, err = command.DecodeReadSet(one); err != nil {
				return nil, err
			}
		}
		sets = append(sets, set)
	}
	if d.Err != nil {
		return nil, router.ErrMalformed
	}
	return sets, nil
}
