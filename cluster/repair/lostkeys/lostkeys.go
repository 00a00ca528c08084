// Package lostkeys lets an operator give up the keys of a partition that all its replicas have lost. Nothing here runs by itself.
//
// The node that the operator asks leads these steps. A preview takes only the first two.
//
//  1. Survey. Every member of the group must answer, unless the operator removes its node. The base is the replica that has applied most.
//  2. The base reads its state, asks the others for what it has lost, and counts what stays lost. It must be what the operator has seen.
//  3. The leader proposes command.KindGiveUp. Every replica halts at it, so no state changes any more. Survey again.
//  4. The base reads and compares as in step 2, writes a snapshot of the result (storage.Rebuild), and installs it like that of a repair.
//  5. The base applies its log from there. Only a state that was rebuilt for the entry gets past it. The other replicas are repaired from
//     the base, so all are equal.
//
// After a failure behind step 3 the partition serves nothing, and no replica has lost anything. The operator repeats the command.
//
// No older value returns. An engine answers only if no newer version can be lost, for which it also asks the damaged tables that it has
// set aside.
//
// A replica that has halted before the base gives only
// keys that no entry since may have written, by its own log. If it has compacted those entries, it gives nothing. A halted base
// is refused if an entry that it has yet to apply names a newer version than it has (checkUnapplied).
package lostkeys

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"sync"

	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/transfer"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/writeback"
)

// ErrRefused is returned when keys cannot be given up now. Nothing was done. The error says why, and what helps.
var ErrRefused = errors.New("the loss of keys cannot be accepted now")

// Config is what a Service needs of its node. All fields are required.
type Config struct {
	Process  *local.Process
	Router   *router.Router
	Executor *executor.Executor
	Engine   *writeback.Engine
	Tables   *badgerdb.Engine // of Engine
	Files    *transfer.Dir
	Disk     *diskspace.Monitor
}

// Service is safe for concurrent use.
type Service struct {
	cfg    Config
	method router.Method[request, response]

	stopping   sync.Mutex // lets each proposal of this node find its own entry
	rebuilding sync.Mutex // one snapshot at a time takes disk space

	mu      sync.Mutex // guards written
	written *writtenKeys
}

// New returns a Service, and has the router answer other nodes.
func New(cfg Config) *Service {
	s := &Service{cfg: cfg}
	s.method = router.RegisterJSON(cfg.Router, router.NumberLostKeys, s.answer)
	return s
}

// Loss is what a damaged partition has lost on all replicas.
type Loss struct {
	Partition ring.PartitionID
	// Refusal says why nothing can be given up now, and what helps. The other fields are then empty.
	Refusal string

	ID         string // names this loss for GiveUp
	Keys       uint64
	KeptKeys   uint64
	Ranges     []Range // have all lost keys, unless MoreRanges is set
	MoreRanges bool
	// SalvageKeys is about how many of Keys "ringkv salvage" would save, some with older values. Only Preview counts them.
	SalvageKeys uint64 `json:",omitempty"`
	// Records of these kinds may be lost.
	Locks, IdempotencyKeys, Transactions bool
	// Outdated are the nodes whose replicas are not used, because nothing shows which of their keys are current, or they are being
	// removed and do not answer.
	Outdated []string
}

// Range is the keys of a partition from Start on and before End. An empty End means no bound.
type Range struct{ Start, End []byte }

func (l *Loss) setID() {
	b, _ := json.Marshal(Loss{ // without KeptKeys, which every client changes
		Keys: l.Keys, Ranges: l.Ranges, Locks: l.Locks, IdempotencyKeys: l.IdempotencyKeys, Transactions: l.Transactions, Outdated: l.Outdated,
	})
	sum := sha256.Sum256(b)
	l.ID = fmt.Sprintf("%d-%x", l.Partition, sum[:6])
}

// Preview returns what GiveUp would give up in each partition with a damaged replica on a node that answers. It reads all of those
// partitions, and changes nothing. Errors: ErrNotMember, and that of ctx.
func (s *Service) Preview(ctx context.Context) ([]Loss, error) {
	if err := s.cfg.Router.CheckMember(); err != nil {
		return nil, err
	}
	var damaged []ring.PartitionID
	in := s.newInquiry() // one for all partitions, so that they wait once for leaders and for silent nodes
	answers := s.askAll(ctx, in.nodes, 0, request{Step: stepDamaged})
	in.nodes = slices.Sorted(maps.Keys(answers))
	for _, a := range answers {
		damaged = append(damaged, a.Damaged...)
	}
	slices.Sort(damaged)
	var losses []Loss
	for _, p := range slices.Compact(damaged) {
		loss, err := s.preview(ctx, in, p)
		if err != nil {
			loss = Loss{Partition: p, Refusal: err.Error()}
		}
		losses = append(losses, loss)
	}
	return losses, context.Cause(ctx)
}

func (s *Service) preview(ctx context.Context, in inquiry, p ring.PartitionID) (Loss, error) {
	if p == ring.MetaPartition {
		return Loss{}, errors.New("the loss of the cluster's metadata cannot be accepted; if no node repairs it, " + salvageAdvice)
	}
	v, err := s.survey(ctx, in, p)
	if err != nil {
		return Loss{}, err
	}
	if healthy := v.healthy(); healthy != 0 {
		return Loss{}, fmt.Errorf("%s has a healthy replica, so no key is lost; any damaged replica is repaired from it", s.name(healthy))
	}
	return s.rebuildAt(ctx, p, v, 0, "")
}

const salvageAdvice = "salvage the data directories into a new cluster (docs/salvage.md)"

func (s *Service) rebuildAt(ctx context.Context, p ring.PartitionID, v *survey, through uint64, shown string) (Loss, error) {
	base := v.base()
	if base == 0 {
		return Loss{}, errors.New("no replica has the partition's bookkeeping and the log that follows it; " + salvageAdvice)
	}
	sources, unused := v.others(base)
	a, err := s.call(ctx, base, p, request{Step: stepRebuild, Through: through, Sources: sources, Unused: unused, Shown: shown})
	return a.Loss, err
}

// GiveUp gives up the loss with an ID of Preview, and returns what it has given up. It returns once one replica is whole. The partition
// serves nothing while that replica is rebuilt, which ctx does not interrupt. Errors: ErrRefused, ErrUnknownOutcome, and those of Preview.
func (s *Service) GiveUp(ctx context.Context, id string) (Loss, error) {
	if err := s.cfg.Router.CheckMember(); err != nil {
		return Loss{}, err
	}
	number, _, _ := strings.Cut(id, "-")
	n, err := strconv.ParseUint(number, 10, 16)
	if err != nil || int(n) >= s.cfg.Router.State().Partitions {
		return Loss{}, fmt.Errorf(`%w: %q names no loss; take an id that "ringkv lost" shows`, ErrRefused, id)
	}
	p := ring.PartitionID(n)
	loss, err := s.preview(ctx, s.newInquiry(), p)
	if err == nil { // the preview may have taken long
		_, err = s.survey(ctx, s.newInquiry(), p)
	}
	if err != nil {
		return Loss{}, fmt.Errorf("%w: partition %d: %v", ErrRefused, p, err)
	}
	if loss.ID != id {
		return Loss{}, fmt.Errorf(`%w: partition %d has lost something else than was shown; run "ringkv lost" again`, ErrRefused, p)
	}
	if loss, err = s.giveUp(s.cfg.Process.Context(), p, id); err != nil {
		return Loss{}, fmt.Errorf(`%w: partition %d may serve nothing until "ringkv lost --yes" is run again: %v`, router.ErrUnknownOutcome, p, err)
	}
	return loss, nil
}

// giveUp asks for the entry until a leader has committed it: a leader drops proposals while it transfers the leadership. A state that is
// rebuilt for one entry also gets past those of earlier attempts.
func (s *Service) giveUp(ctx context.Context, p ring.PartitionID, shown string) (Loss, error) {
	var stopped response
	err := poll(ctx, func() (uint64, error) {
		v, err := s.survey(ctx, s.newInquiry(), p)
		if err == nil {
			stopped, err = s.call(ctx, v.leader, p, request{Step: stepStop})
		}
		return 0, err
	})
	if err != nil {
		return Loss{}, err
	}
	v, err := s.awaitHalted(ctx, p, stopped.Index)
	if err != nil {
		return Loss{}, err
	}
	return s.rebuildAt(ctx, p, v, stopped.Index, shown)
}

func (s *Service) name(id ring.NodeID) string {
	if n, ok := s.cfg.Router.State().Node(id); ok {
		return n.Name
	}
	return fmt.Sprint("node ", id)
}
