// Package reports keeps what programs outside the cluster report about their lag: the last report of each, in the metadata group. Only
// health and metrics depend on a report. Its lag grows by the wall clock, which every node can read alone, even while the metadata group
// has no leader.
package reports

import (
	"context"
	"encoding/json"
	"iter"
	"strings"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// Stamp is the part that all stored reports have.
type Stamp struct {
	ReportedAt int64 `json:"reported_at_ms"` // since 1970
	Lag        int64 `json:"lag_ms"`
	MaxLag     int64 `json:"max_lag_ms"`
}

// NewStamp returns the Stamp of a report that arrives now.
func NewStamp(lag, maxLag time.Duration) Stamp {
	return Stamp{ReportedAt: time.Now().UnixMilli(), Lag: lag.Milliseconds(), MaxLag: maxLag.Milliseconds()}
}

// Age returns the time since the report. It may be negative if the clock of the node that stored it was ahead of this node's.
func (s Stamp) Age() time.Duration { return time.Since(time.UnixMilli(s.ReportedAt)) }

// Lags returns the lag after it has grown by age, and its limit.
func (s Stamp) Lags(age time.Duration) (lag, maxLag time.Duration) {
	return time.Duration(s.Lag)*time.Millisecond + age, time.Duration(s.MaxLag) * time.Millisecond
}

// Table is the reports of one kind, each a T as JSON. It is safe for concurrent use.
type Table[T any] struct {
	Prefix string // of its keys; the name of a report follows
	Store  *keys.Store
	Member func() bool
	View   func() engine.View
}

// Put stores a report if cond holds for its key, and returns whether it did. Errors: those of a write.
func (t *Table[T]) Put(ctx context.Context, name string, report T, cond command.Condition) (bool, error) {
	value, err := json.Marshal(report)
	if err != nil {
		return false, err
	}
	res, err := t.Store.WriteMeta(ctx, keys.Write{Key: []byte(t.Prefix + name), Value: value, Cond: cond})
	return err == nil && res.Status != command.StatusConditionFailed, err
}

// Forget deletes a report. Errors: engine.ErrNotFound, and those of a write.
func (t *Table[T]) Forget(ctx context.Context, name string) error {
	res, err := t.Store.WriteMeta(ctx, keys.Write{Delete: true, Key: []byte(t.Prefix + name)})
	if err == nil && res.Status == command.StatusAbsent {
		return engine.ErrNotFound
	}
	return err
}

// All yields the reports in this node's replica, by name. It yields none if that is unreadable, which health reports by itself.
func (t *Table[T]) All() iter.Seq2[string, T] {
	return func(yield func(string, T) bool) {
		if !t.Member() {
			return
		}
		v := t.View()
		defer v.Close()
		prefix := []byte(t.Prefix)
		items, _, _ := storage.Scan(v, ring.MetaPartition, storage.ScanOptions{Start: prefix, End: storage.PastFolder(prefix, false)})
		for i := range items {
			var report T
			if json.Unmarshal(items[i].Value, &report) == nil && !yield(strings.TrimPrefix(string(items[i].Key), t.Prefix), report) {
				return
			}
		}
	}
}
