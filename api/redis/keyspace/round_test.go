package keyspace_test

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// counterStore has one key, a counter. A transaction takes 10 ms.
type counterStore struct {
	keyspace.Store

	item     txn.Item
	outdated bool  // the next reservation finds no key
	second   error // of the second transaction, which has its effect if the outcome is unknown
	commits  int
}

func (*counterStore) CheckValue(int) error      { return nil }
func (*counterStore) WriteMemory(n int64) int64 { return n }

func (s *counterStore) Read(context.Context, [][]byte) ([]txn.Item, error) {
	return []txn.Item{s.item}, nil
}

func (s *counterStore) ReadEach(ctx context.Context, keys [][]byte) ([]txn.Item, error) {
	return s.Read(ctx, keys)
}

func (s *counterStore) Reserve(context.Context, [][]byte) (items []txn.Item, release func()) {
	if s.outdated {
		s.outdated = false
		return []txn.Item{{}}, func() {}
	}
	return []txn.Item{s.item}, func() {}
}

func (s *counterStore) Transact(_ context.Context, r *txn.Request) (out *txn.Outcome, err error) {
	time.Sleep(10 * time.Millisecond)
	if s.commits++; s.commits == 2 {
		err = s.second
	}
	switch {
	case err != nil && !errors.Is(err, api.ErrUnknownOutcome):
		return nil, err
	case len(r.If) > 0 && r.If[0].Want != s.item.Version:
		return &txn.Outcome{Decision: command.DecideNothing, Failed: []txn.Failure{{Key: r.If[0].Key}}}, nil
	case len(r.Then) > 0:
		s.item = txn.Item{Version: s.item.Version + 1, Value: r.Then[0].Value}
	}
	return &txn.Outcome{Decision: command.DecideThen}, err
}

// counterJob returns a job whose reply is the counter. "refused" changes it first, and "watch" is "add" with a watch.
func counterJob(ctx context.Context, t *testing.T, db *keyspace.DB, kind string) keyspace.Job {
	t.Helper()
	keys := [][]byte{[]byte("k")}
	job := keyspace.Job{Reads: keys, Updates: keys, MayWrite: true, Body: func(v *keyspace.View) resp.Value {
		if kind == "idle" {
			return resp.Integer(0)
		}
		n, _ := resp.ParseInt(v.Get(keys[0]).Value)
		switch kind {
		case "get":
			return resp.Integer(n)
		case "set":
			v.Put(keys[0], strconv.AppendInt(nil, n+1, 10), "", keyspace.Forever)
		default:
			v.PutCounter(keys[0], strconv.AppendInt(nil, n+1, 10))
		}
		if kind == "refused" {
			v.Fail(keyspace.Refusal("refused"))
		}
		return resp.Integer(n + 1)
	}}
	if kind == "watch" {
		job.Watches = new(keyspace.Watches)
		if err := db.Watch(ctx, job.Watches, keys); err != nil {
			t.Fatal(err)
		}
	}
	return job
}

// runQueue returns the replies to jobs that all arrive during the commit of the first.
func runQueue(t *testing.T, store *counterStore, kinds []string) (replies []string) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), keyspace.Timeout)
		defer cancel()
		db := keyspace.New(store)
		replies = make([]string, len(kinds))
		var running sync.WaitGroup
		for i, kind := range kinds {
			job := counterJob(ctx, t, db, kind)
			running.Go(func() {
				r := db.Run(ctx, job)[0]
				if replies[i] = strconv.FormatInt(r.Reply.Int, 10); r.Err != nil {
					replies[i] = string(keyspace.AsError(r.Err, false).Code)
				}
			})
			synctest.Wait()
		}
		running.Wait()
	})
	return replies
}

func TestSharedCommit(t *testing.T) {
	for _, c := range []struct {
		name, jobs, replies, value string
		commits                    int
		store                      counterStore
	}{
		{"counters share", "add add get add", "1 2 2 3", "3", 2, counterStore{}},
		{"a value that is replaced does not", "add add set set", "1 2 3 4", "4", 4, counterStore{}},
		{"a counter follows the value that was set", "add set add", "1 2 3", "3", 2, counterStore{}},
		{"a refused job leaves nothing", "add add refused add", "1 2 ERR 3", "3", 2, counterStore{}},
		{"writers share UNKNOWN", "add add add", "1 UNKNOWN UNKNOWN", "3", 2, counterStore{second: api.ErrUnknownOutcome}},
		{"others get ABORTED", "add get add refused get", "1 ABORTED UNKNOWN ABORTED ABORTED", "2", 2, counterStore{second: api.ErrUnknownOutcome}},
		{"after ABORTED each runs alone", "add add add", "1 2 3", "3", 4, counterStore{second: api.ErrDiskFull}},
		{"a reserved read is validated", "add get get", "1 1 1", "1", 3, counterStore{outdated: true}},
		{"so is that of a follower", "add idle get", "1 0 1", "1", 3, counterStore{outdated: true}},
	} {
		t.Run(c.name, func(t *testing.T) {
			replies := runQueue(t, &c.store, strings.Fields(c.jobs))
			if !slices.Equal(replies, strings.Fields(c.replies)) || string(c.store.item.Value) != c.value || c.store.commits != c.commits {
				t.Errorf("replies %v, value %s, %d transactions", replies, c.store.item.Value, c.store.commits)
			}
		})
	}
}

// TestWatchSeesEarlierJob: the stored version is still the watched one.
func TestWatchSeesEarlierJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), keyspace.Timeout)
		defer cancel()
		store := &counterStore{item: txn.Item{Version: 1, Value: []byte("1")}}
		db := keyspace.New(store)
		results := db.Run(ctx, counterJob(ctx, t, db, "watch"), counterJob(ctx, t, db, "watch"))
		if len(results) != 2 || results[1].Reply.Kind != resp.NullArray().Kind || string(store.item.Value) != "2" {
			t.Errorf("results %v, value %s", results, store.item.Value)
		}
	})
}

// TestPipelineWithAWriteSharesUnknown: the write would overtake a command that has got ABORTED.
func TestPipelineWithAWriteSharesUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), keyspace.Timeout)
		defer cancel()
		db := keyspace.New(&counterStore{commits: 1, second: api.ErrUnknownOutcome})
		results := db.Run(ctx, counterJob(ctx, t, db, "get"), counterJob(ctx, t, db, "add"))
		if len(results) != 2 || !keyspace.IsUnknown(results[0].Err) || !keyspace.IsUnknown(results[1].Err) {
			t.Errorf("results %v", results)
		}
	})
}

// TestDeadlineOfAFollower: the second job leads a round, and needs more time than the third has.
func TestDeadlineOfAFollower(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		db := keyspace.New(new(counterStore))
		var running sync.WaitGroup
		defer running.Wait()
		for i, timeout := range []time.Duration{keyspace.Timeout, keyspace.Timeout, 900 * time.Millisecond} {
			running.Go(func() {
				ctx, cancel := context.WithTimeout(t.Context(), timeout)
				defer cancel()
				job := counterJob(ctx, t, db, "set")
				if body := job.Body; i == 1 {
					job.Body = func(v *keyspace.View) resp.Value {
						time.Sleep(600 * time.Millisecond)
						return body(v)
					}
				}
				if err := db.Run(ctx, job)[0].Err; err != nil && i < 2 {
					t.Errorf("job %d: %v", i, err)
				}
			})
			synctest.Wait()
		}
	})
}
