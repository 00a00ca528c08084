package watchcheck

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/ring"
)

// Writer writes to its own keys, one request at a time. One goroutine uses it.
type Writer struct {
	// Timeout limits each write. A short one makes many outcomes unknown. Default: only the client's limits.
	Timeout time.Duration
	// Ended, if set, is called with the result of the write of each key.
	Ended func(key string, began time.Time, err error)

	began     time.Time // of the last write
	prefix    string
	history   *History
	rng       *rand.Rand
	c         *client.Client
	n         int            // number of writes; makes each value unique
	abandoned map[string]int // by name: how many keys had a write of unknown outcome and are not used any more
	last      map[string]api.Version
}

// Counts counts the writes of all writers: by outcome, those with a TTL, and the transactions that were committed.
type Counts struct {
	Applied, Aborted, Unknown, Expiring, Txns atomic.Int64
}

// NewWriter returns a writer of keys with a prefix, which nobody else may write to. The prefix must have no dot.
func (h *History) NewWriter(c *client.Client, prefix string, rng *rand.Rand) *Writer {
	return &Writer{prefix: prefix, history: h, rng: rng, c: c, abandoned: make(map[string]int), last: make(map[string]api.Version)}
}

// Step sends one or two writes of a random kind, and pauses briefly. The end of ctx interrupts only pauses.
func (s *Writer) Step(ctx context.Context) {
	switch s.rng.IntN(10) {
	case 0, 1, 2:
		s.writePlain(ctx)
	case 3, 4:
		s.writeConditional(ctx)
	case 5, 6, 7:
		s.writeExpiring(ctx)
	default:
		s.transact(ctx)
	}
	s.wait(ctx, 20*time.Millisecond)
}

// wait waits for a random time up to d.
func (s *Writer) wait(ctx context.Context, d time.Duration) {
	select {
	case <-time.After(time.Duration(s.rng.Int64N(int64(d)))):
	case <-ctx.Done():
	}
}

// key returns the i-th key of a group. After a write of unknown outcome, that is a new key.
func (s *Writer) key(place string, i int) string {
	place = fmt.Sprintf("%s%s/%d", s.prefix, place, i)
	return fmt.Sprintf("%s.%d", place, s.abandoned[place])
}

// writePlain puts or deletes a key without conditions. Sometimes the value is too large for the change log.
func (s *Writer) writePlain(ctx context.Context) {
	key := s.key("plain", s.rng.IntN(30))
	switch s.rng.IntN(20) {
	case 0:
		s.put(ctx, key, &write{large: true})
	case 1, 2, 3, 4, 5:
		s.remove(ctx, key, notReported)
	default:
		s.put(ctx, key, &write{})
	}
}

// writeConditional writes with a condition that may fail.
func (s *Writer) writeConditional(ctx context.Context) {
	key := s.key("cond", s.rng.IntN(20))
	version := s.last[key]
	if s.rng.IntN(8) == 0 {
		version += 1000 // a version that the key does not have
	}
	switch {
	case version == 0 || s.rng.IntN(8) == 0:
		s.put(ctx, key, &write{found: absent}, client.IfAbsent())
	case s.rng.IntN(3) == 0:
		s.remove(ctx, key, present, client.IfMatch(version))
	default:
		s.put(ctx, key, &write{found: present}, client.IfMatch(version))
	}
}

// writeExpiring puts a key with a short TTL, and often writes it again at about the time when it expires.
func (s *Writer) writeExpiring(ctx context.Context) {
	i := s.rng.IntN(200)
	key := s.key("brief", i)
	ttl := time.Duration(1+s.rng.IntN(80)) * time.Millisecond
	s.put(ctx, key, &write{ttl: true}, client.TTL(ttl))
	if s.rng.IntN(3) > 0 {
		s.wait(ctx, 3*ttl)
	}
	if key = s.key("brief", i); s.rng.IntN(3) == 0 {
		return
	}
	version := s.last[key]
	switch s.rng.IntN(7) {
	case 0:
		s.remove(ctx, key, notReported)
	case 1:
		s.remove(ctx, key, present, client.IfMatch(version))
	case 2:
		s.put(ctx, key, &write{found: present, keepTTL: true}, client.IfMatch(version), client.KeepTTL())
	case 3:
		s.put(ctx, key, &write{keepTTL: true}, client.KeepTTL())
	case 4:
		s.put(ctx, key, &write{found: absent, ttl: true}, client.IfAbsent(), client.TTL(ttl))
	case 5:
		s.put(ctx, key, &write{ttl: true}, client.TTL(ttl))
	default:
		s.put(ctx, key, &write{})
	}
}

func (s *Writer) value() string {
	s.n++
	return fmt.Sprintf("%s%d", s.prefix, s.n)
}

// largePadding is the number of spaces that make a value larger than those that the change log keeps.
const largePadding = 70 << 10

func (s *Writer) put(ctx context.Context, key string, d *write, opts ...client.PutOption) {
	d.value = s.value()
	value := d.value
	if d.large {
		value += strings.Repeat(" ", largePadding)
	}
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	res, err := s.c.Put(ctx, key, []byte(value), opts...)
	if d.version = uint64(res.Version); err == nil {
		if d.found = present; res.Created {
			d.found = absent
		}
	}
	s.record(key, d, err)
}

func (s *Writer) remove(ctx context.Context, key string, found presence, opts ...client.DeleteOption) {
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	s.record(key, &write{remove: true, found: found}, s.c.Delete(ctx, key, opts...))
}

// bounded returns the context of one write. The write is finished even if ctx ends.
func (s *Writer) bounded(ctx context.Context) (context.Context, context.CancelFunc) {
	s.began = time.Now()
	ctx = context.WithoutCancel(ctx)
	if s.Timeout > 0 {
		return context.WithTimeout(ctx, s.Timeout)
	}
	return ctx, func() {}
}

// record records the result of a write.
func (s *Writer) record(key string, d *write, err error) {
	if s.Ended != nil {
		s.Ended(key, s.began, err)
	}
	d.result = s.result(err)
	s.last[key] = api.Version(d.version)
	if d.result == aborted && errors.Is(err, client.ErrConditionFailed) {
		s.noteVersion(key, err)
	}
	if d.ttl || d.keepTTL {
		s.history.Expiring.Add(1)
	}
	s.history.add(key, d)
	if d.result == unknown {
		place, _, _ := strings.Cut(key, ".")
		s.abandoned[place]++
	}
}

// noteVersion records the version of the key from a failed condition.
func (s *Writer) noteVersion(key string, err error) {
	var failed *api.ConditionError
	if errors.As(err, &failed) {
		s.last[key] = failed.Version
	}
}

func (s *Writer) result(err error) writeResult {
	var failed *client.Error
	switch {
	case err == nil:
		s.history.Applied.Add(1)
		return applied
	case errors.As(err, &failed) && failed.Outcome == api.Aborted:
		s.history.Aborted.Add(1)
		return aborted
	case !errors.Is(err, client.ErrUnknownOutcome):
		s.history.mu.Lock()
		s.history.unclear = fmt.Errorf("a write that neither succeeds nor says what became of it: %w", err)
		s.history.mu.Unlock()
	}
	s.history.Unknown.Add(1)
	return unknown
}

// transact changes some keys in one transaction, in one partition or in several.
func (s *Writer) transact(ctx context.Context) {
	protocols := []api.TxnProtocol{api.ProtocolAuto, api.ProtocolAuto, api.Protocol2PC, api.Protocol3PC}
	opts := []client.TxnOption{client.Protocol(protocols[s.rng.IntN(len(protocols))])}
	if s.rng.IntN(3) == 0 {
		opts = append(opts, client.ExactlyOnce())
	}
	tx, t := client.NewTxn(opts...), &transaction{}
	place := "txn"
	if s.rng.IntN(2) == 0 {
		place = "txn{" + s.prefix + "}"
	}
	var keys []string
	var ds []*write
	for _, i := range s.rng.Perm(24)[:1+s.rng.IntN(5)] {
		key := s.key(place, i)
		d := &write{txn: t, remove: s.rng.IntN(4) == 0, ttl: s.rng.IntN(4) == 0}
		keys, ds = append(keys, key), append(ds, d)
		s.operation(tx, key, d)
	}
	ctx, cancel := s.bounded(ctx)
	defer cancel()
	res, err := s.c.Transact(ctx, tx)
	if err == nil {
		s.history.Txns.Add(1)
		t.id = res.ID
	}
	for i, d := range ds {
		if err == nil && i < len(res.Results) {
			d.version = uint64(res.Results[i].Version)
		}
		s.record(keys[i], d, err)
	}
}

func (s *Writer) operation(tx *client.Txn, key string, d *write) {
	if d.remove {
		d.ttl = false
		tx.Delete(key)
		return
	}
	d.value = s.value()
	d.txn.puts = append(d.txn.puts, key)
	if d.ttl {
		tx.Put(key, []byte(d.value), client.TTL(time.Duration(1+s.rng.IntN(300))*time.Millisecond))
		return
	}
	tx.Put(key, []byte(d.value))
}

// WriteToAllPartitions writes a key to each partition after all other writes of s. If a write fails, it tries another
// key: a slow machine may not respond in time. It gives up after patience.
func (s *Writer) WriteToAllPartitions(ctx context.Context, r *ring.Ring, patience time.Duration) error {
	begun := time.Now()
	signed := make(map[ring.PartitionID]bool)
	for i := 0; len(signed) < r.Partitions(); i++ {
		key := fmt.Sprintf("%send/%d", s.prefix, i)
		p := r.Partition([]byte(key))
		if signed[p] {
			continue
		}
		d := &write{}
		s.put(ctx, key, d)
		if signed[p] = d.result == applied; !signed[p] && time.Since(begun) > patience {
			return fmt.Errorf("the last write to partition %d: %v", p, d)
		}
	}
	return nil
}
