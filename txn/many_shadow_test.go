package txn_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/memdb"
)

// shadow has a real participant for each model. It gets the same encoded commands and must give the same replies, also after a
// restart.
type shadow struct {
	engine engine.Engine
	groups map[ring.PartitionID]*storage.Partition
	index  map[ring.PartitionID]uint64
}

func newShadow(groups []*modelGroup) (*shadow, error) {
	s := &shadow{
		engine: memdb.New(),
		groups: map[ring.PartitionID]*storage.Partition{},
		index:  map[ring.PartitionID]uint64{},
	}
	for _, g := range groups {
		if err := s.restart(g.id); err != nil {
			return nil, err
		}
	}
	return s, nil
}

func (s *shadow) restart(g ring.PartitionID) error {
	v := s.engine.View()
	defer v.Close()
	p, err := storage.OpenPartition(v, g)
	s.groups[g] = p
	return err
}

// do applies one command and compares the replies.
func (s *shadow) do(g ring.PartitionID, c *command.Command) (command.Result, error) {
	b := s.engine.Batch()
	defer b.Discard()
	data := command.Append(nil, c)
	cost := s.groups[g].ApplyCost(data)
	s.index[g]++
	res, err := s.groups[g].Apply(b, s.index[g], 1, data)
	res = res.Clone()
	if err != nil {
		return res, err
	}
	if b.Size() > cost {
		return res, fmt.Errorf("cost is %d, not %d", b.Size(), cost)
	}
	if err := s.groups[g].Flush(b); err != nil {
		return res, err
	}
	if err := b.Commit(); err != nil {
		return res, err
	}
	return command.DecodeResult(command.AppendResult(nil, res))
}

func (s *shadow) apply(g ring.PartitionID, c *command.Command, want *command.TxnReply) error {
	res, err := s.do(g, c)
	if err != nil {
		return err
	}
	if res.Txn == nil {
		return fmt.Errorf("group %d: %s has status %v", g, kindString(c.Kind), res.Status)
	}
	if is, should := essence(res.Txn), essence(want); is != should {
		return fmt.Errorf("group %d answers %s of %v with\n%s, the model with\n%s", g, kindString(c.Kind), c.Txn.ID, is, should)
	}
	return nil
}

func (s *shadow) put(g ring.PartitionID, key, value string, want command.Version, held bool, version command.Version) error {
	c := &command.Command{Kind: command.KindPut, Key: []byte(key), Value: []byte(value)}
	if c.Cond.IfMatch = []command.Version{want}; want == 0 {
		c.Cond = command.Condition{IfNoneMatchAny: true}
	}
	res, err := s.do(g, c)
	if err == nil && (held != (res.Status == command.StatusBlocked) || res.Version != version) {
		err = fmt.Errorf("group %d answers PUT %s with %v@%d, the model with held=%t@%d", g, key, res.Status, res.Version, held, version)
	}
	return err
}

// check compares the transactions in doubt and all items.
func (s *shadow) check(g *modelGroup) error {
	var open, want []string
	for _, o := range s.groups[g.id].InDoubt() {
		open = append(open, o.ID.String())
	}
	for t, r := range g.recs {
		if r.state == command.TxnYes {
			want = append(want, t.String())
		}
	}
	slices.Sort(open)
	slices.Sort(want)
	if !slices.Equal(open, want) {
		return fmt.Errorf("group %d: %v are open, in the model %v", g.id, open, want)
	}
	v := s.engine.View()
	defer v.Close()
	keys := slices.Sorted(maps.Keys(g.items))
	for _, key := range keys {
		it, err := storage.Get(v, g.id, []byte(key))
		if err != nil {
			return err
		}
		if string(it.Value) != g.items[key].value || it.Version != g.items[key].version {
			return fmt.Errorf("group %d: %s is %q@%d, in the model %v", g.id, key, it.Value, it.Version, g.items[key])
		}
	}
	return storage.Verify(v, g.id)
}

// essence returns the parts of a reply that must be equal.
func essence(r *command.TxnReply) string {
	var b strings.Builder
	b.WriteString(replyString(r))
	fmt.Fprintf(&b, " superseded=%t ballot=%v accepted=%v", r.Superseded, r.Ballot, r.AcceptedAt)
	if r.Holder != nil && r.Reason == command.ReasonIdempotencyKeyBusy {
		fmt.Fprintf(&b, " holder=%v", r.Holder.ID)
	}
	if r.Response != nil {
		fmt.Fprintf(&b, " answer=%x", r.Response)
	}
	for _, o := range r.InDoubt {
		fmt.Fprintf(&b, " open=%v(%d,%d of %v,%s)", o.ID, o.Attempt, o.Primary, o.Participants, decisionString(o.Decision))
	}
	if v := r.Vote; v != nil {
		fmt.Fprintf(&b, " if=%v else=%t token=%t", v.If, v.HasElse, v.HasIdempotencyKey)
		if r.Kind != command.ReplyCommitted || r.Decision == command.DecideThen {
			b.WriteString(resultsString("then", v.Then.Results))
		}
		if r.Kind != command.ReplyCommitted || r.Decision == command.DecideElse {
			b.WriteString(resultsString("else", v.Else.Results))
		}
	}
	return b.String()
}

func resultsString(branch string, results []command.OpResult) string {
	var b strings.Builder
	fmt.Fprintf(&b, " %s=", branch)
	for _, r := range results {
		fmt.Fprintf(&b, "[%d %d %t %q@%d %v]", r.Index, r.Kind, r.Exists, r.Value, r.Version, r.Items)
	}
	return b.String()
}
