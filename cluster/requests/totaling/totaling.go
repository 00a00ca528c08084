// Package totaling computes totals: the counts and sums of a range of keys, or of a range of an index, as of one point in time.
//
// The node that has the request opens a view at each leader, as a snapshot does. Each leader then computes its part from that view, and
// the first node merges the parts. So a total delays writers only as a snapshot does, and holds no lock while it computes. Its result is
// complete or an error: if a leader fails, the total begins again with new views.
//
// A view may lack the writes of transactions that have committed before that point in time. rangecut.View has these beside it. A scan
// skips their keys in the view, and takes their new values instead. A write can move any record of an index into its range, so the views
// of a total by an index cover the whole prefix.
//
// The package writes nothing. A Totaler is safe for concurrent use.
package totaling

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/totals"
	"github.com/ringkv/ringkv/ring"
)

// MaxRunning is how many totals a node computes at once. It also merges no more than so many, so that those which wait have no views.
const MaxRunning = 4

// Request asks for a total.
type Request struct {
	Plan *totals.Plan
	// Start and End select keys. A nil End means no bound. With an Index, they must be the range of its prefix.
	Start, End []byte
	// Prefix begins all these keys. If it has a complete hash tag, only that partition is asked.
	Prefix []byte
	// Except has prefixes within the range whose keys are left out. None begins another. It is only for a plan that counts keys.
	Except [][]byte
	// Index is nil unless Query selects a range of it.
	Index *fieldindex.Index
	Query fieldindex.Query
}

// TimeoutError is returned when the leaders have not finished their parts in time.
type TimeoutError struct {
	Scanned int64 // records until then
}

func (e *TimeoutError) Error() string {
	return fmt.Sprintf("the total timed out after it had scanned %d records", e.Scanned)
}

var (
	errNoTurn = fmt.Errorf("%w: a node computes %d totals at once, and this one had no turn until its timeout", router.ErrOverloaded, MaxRunning)
	// errRepeat ends an attempt whose views cannot give the result.
	errRepeat = errors.New("a node has lost its view, or has yet to write entries of the index")
)

// Config is what a Totaler needs of its node. All fields are required.
type Config struct {
	Router *router.Router
	Lister *listing.Lister
	Level  func() feature.Level // of the cluster
	Idle   func() bool          // whether the node has no other requests
	// Corrupt is called with every error of reading an item.
	Corrupt func(p ring.PartitionID, err error)
	// Refusal has the field indexes built again if an error says that they are damaged. It returns the error for the request.
	Refusal func(x *fieldindex.Index, err error) error
}

// Totaler computes the totals of a node.
type Totaler struct {
	cfg       Config
	part      router.Method[partRequest, partResponse]
	merging   *semaphore.Weighted // of MaxRunning
	computing *semaphore.Weighted // of MaxRunning
	pacer     pacer
}

// New returns the Totaler of a node. It must be called before the transport starts.
func New(cfg Config) *Totaler {
	t := &Totaler{cfg: cfg, merging: semaphore.NewWeighted(MaxRunning), computing: semaphore.NewWeighted(MaxRunning)}
	t.pacer.idle = cfg.Idle
	t.part = router.Register(cfg.Router, router.NumberTotals,
		router.EncodeJSON[partRequest], router.DecodeJSON[partRequest], encodePartResponse, decodePartResponse, t.partLocal)
	return t
}

// Total computes a total. ctx must have a deadline. It takes the memory from the claim of ctx.
//
// Errors: keys.ErrUpgradePending, *TimeoutError, totals.ErrTooManyGroups, totals.ErrTooLarge, fieldindex.ErrBuilding, and those of a
// snapshot.
func (t *Totaler) Total(ctx context.Context, req Request) (*totals.Table, error) {
	if err := t.cfg.Router.CheckMember(); err != nil {
		return nil, err
	}
	if t.cfg.Level() < feature.Totals {
		return nil, keys.ErrUpgradePending
	}
	if t.merging.Acquire(ctx, 1) != nil {
		return nil, errNoTurn
	}
	defer t.merging.Release(1)
	var damage router.DamageRetries
	before := budget.Of(ctx).Bytes()
	for loop := router.NewRounds(t.cfg.Router, router.MinPause); ; budget.Of(ctx).Set(before) {
		views, err := t.cfg.Lister.OpenSnapshot(ctx, req.Prefix, rangeread.Range{Start: req.Start, End: req.End})
		if err != nil {
			return nil, err
		}
		table, err := t.merge(ctx, views, &req)
		views.Close()
		if !errors.Is(err, errRepeat) && !damage.Retry(err) {
			return table, totalError(err)
		}
		if loop.Next(ctx, nil) != nil {
			return nil, router.ReadError(err)
		}
	}
}

// totalError returns the errors that only totals have unchanged, and converts the others.
func totalError(err error) error {
	_, timedOut := errors.AsType[*TimeoutError](err)
	if timedOut || errors.Is(err, totals.ErrTooManyGroups) || errors.Is(err, totals.ErrTooLarge) {
		return err
	}
	return router.ReadError(err)
}

// merge asks the leaders for their parts, and merges each as it arrives.
func (t *Totaler) merge(ctx context.Context, views *listing.SnapshotStream, req *Request) (*totals.Table, error) {
	var (
		mu       sync.Mutex // guards what follows
		table    = req.Plan.NewTable()
		memory   tableMemory
		timedOut bool
	)
	id, shares := views.Views()
	err := router.FanOutOrFail(ctx, len(shares), func(ctx context.Context, i int) error {
		resp, err := t.ask(ctx, shares[i], newPartRequest(req, id, shares[i].Partitions, t.timeForParts(ctx)))
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		timedOut = timedOut || resp.timedOut()
		if err := table.Merge(resp.table); err != nil {
			return err
		}
		return memory.take(ctx, table)
	})
	if err == nil && timedOut {
		err = &TimeoutError{table.Scanned}
	}
	if err != nil {
		return nil, err
	}
	return table, nil
}

// timeForParts returns how long the leaders may take, so that their responses arrive before the deadline.
func (t *Totaler) timeForParts(ctx context.Context) time.Duration {
	const margin = 250 * time.Millisecond
	deadline, _ := ctx.Deadline()
	left := time.Until(deadline)
	return left - min(margin+2*t.cfg.Router.LongestRoundTrip(), left/4)
}

// ask has a leader compute its part. It returns errRepeat if another attempt may succeed.
func (t *Totaler) ask(ctx context.Context, share rangeread.Share, req partRequest) (partResponse, error) {
	r := t.cfg.Router
	resp, err := router.CallNode(ctx, r, share.Node, &t.part, 0, req)
	if err != nil && ctx.Err() == nil && r.ShouldRetry(share.Partitions[0], share.Node, router.Options{Repeatable: true}, err) {
		return resp, fmt.Errorf("%w: %w", errRepeat, err)
	}
	if err != nil {
		return resp, err
	}
	return resp, resp.failure()
}
