package main

import (
	"context"
	"errors"
	"io"
	"sync"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/scripts/tools/compare/caller/job"
)

// sdkSteps returns the features of the Go SDK by their names.
func sdkSteps(ctx context.Context, c *client.Client, j *job.Job) map[string]step {
	r, value := j.Random(), j.Value()
	key := func() string { return j.Key(r.IntN(j.Count)) }
	transact := func(t *client.Txn) (int, error) { return one(c.Transact(ctx, t)) }
	watcher := sync.OnceValues(func() (*client.Watcher, error) { return c.Watch(ctx, j.Scratch) })
	return map[string]step{
		"get":      func() (int, error) { return one(c.Get(ctx, key())) },
		"put":      func() (int, error) { return one(c.Put(ctx, key(), value)) },
		"put-once": func() (int, error) { return transact(client.NewTxn(client.ExactlyOnce()).Put(key(), value)) },
		"patch": func() (int, error) {
			return transact(client.NewTxn().Patch(key(), map[string]int{"amount": r.IntN(job.MaxAmount)}))
		},
		"add":    func() (int, error) { return transact(client.NewTxn().Add(key(), 1)) },
		"append": func() (int, error) { return transact(client.NewTxn().Append(j.Scratch+"{journal}", value)) },
		"transfer": func() (int, error) {
			accounts := j.Keys(r, 2)
			return transact(client.NewTxn().Add(accounts[0], -1).Add(accounts[1], 1))
		},
		"write16": func() (int, error) {
			t := client.NewTxn()
			for _, key := range j.Keys(r, job.WideKeys) {
				t.Put(key, value)
			}
			return transact(t)
		},
		"lock": func() (int, error) {
			lock, err := c.Lock(ctx, j.Scratch)
			if err != nil {
				return 0, err
			}
			return 1, lock.Unlock(ctx)
		},
		"watch": func() (int, error) {
			w, err := watcher()
			if err != nil {
				return 0, err
			}
			if _, err := c.Put(ctx, j.Scratch+"watched", value); err != nil {
				return 0, err
			}
			return one(w.Next(ctx))
		},
		"get-many": func() (int, error) {
			results, err := c.GetMany(ctx, j.Keys(r, j.Batch))
			return len(results), err
		},
		"put-many": func() (int, error) {
			var puts []client.KeyValue
			for _, key := range j.Keys(r, j.Batch) {
				puts = append(puts, client.KeyValue{Key: key, Value: value})
			}
			results, err := c.PutMany(ctx, puts)
			return len(results), err
		},
		"list":   func() (int, error) { return count(c.List(ctx, client.ListOptions{Prefix: j.Prefix})) },
		"export": func() (int, error) { return c.Export(ctx, io.Discard, client.ExportOptions{Prefix: j.Prefix}) },
		"count":  func() (int, error) { return c.Count(ctx, j.Prefix) },
		"total": func() (int, error) {
			_, err := c.Totals(ctx, client.TotalsOptions{Prefix: j.Prefix, GroupBy: []string{"/state"}, Of: []string{"/amount"}})
			return j.Count, err
		},
		"query": func() (int, error) { return count(c.Query(ctx, job.Index, client.QueryOptions{})) },
		"query-page": func() (int, error) {
			_, _, err := c.QueryPage(ctx, job.Index, client.QueryOptions{Start: r.IntN(job.MaxAmount * 0.9), Limit: job.PageRecords})
			return 1, err
		},
		"entries": func() (int, error) { return count(c.Entries(ctx, j.Prefix+"{0}", client.JournalPosition{})) },
		"consume": func() (int, error) { return consume(ctx, c, j) },
	}
}

// consume runs one worker until it has handled all entries. Each entry adds to a counter of its journal.
func consume(ctx context.Context, c *client.Client, j *job.Job) (int, error) {
	ctx, stop := context.WithCancel(ctx)
	defer stop()
	var mu sync.Mutex
	handled := make(map[string]bool) // a handler may run again for an entry
	g := j.Group()
	err := c.Consume(ctx, g, func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
		tx.Add(g.Effects[0]+e.Journal, 1)
		mu.Lock()
		defer mu.Unlock()
		handled[client.EntryKey(e.Journal, e.Position.Number)] = true
		if len(handled) == j.Count {
			stop()
		}
		return nil
	})
	if errors.Is(err, context.Canceled) {
		err = nil
	}
	return len(handled), err
}
