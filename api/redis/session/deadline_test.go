package session_test

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/catalog"
	"github.com/ringkv/ringkv/api/redis/keyspace"
	"github.com/ringkv/ringkv/api/redis/resp"
	"github.com/ringkv/ringkv/api/redis/session"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// slowStore is empty, and each read or commit takes 100 ms.
type slowStore struct {
	uniformStore

	shared error // of each commit with several operations
}

func (*slowStore) CheckValue(int) error                             { return nil }
func (*slowStore) WriteMemory(int64) int64                          { return 0 }
func (*slowStore) Expire(context.Context, [][]byte) map[string]bool { return nil }
func (*slowStore) ReadStale(context.Context, [][]byte) []txn.Item   { return nil }

func (*slowStore) Read(_ context.Context, keys [][]byte) ([]txn.Item, error) {
	time.Sleep(100 * time.Millisecond)
	return make([]txn.Item, len(keys)), nil
}

func (s *slowStore) Transact(_ context.Context, r *txn.Request) (*txn.Outcome, error) {
	time.Sleep(100 * time.Millisecond)
	if s.shared != nil && len(r.Then) > 1 {
		return nil, s.shared
	}
	return &txn.Outcome{Decision: command.DecideThen, Results: make([]command.OpResult, len(r.Then))}, nil
}

func (*slowStore) Reserve(context.Context, [][]byte) ([]txn.Item, func()) { return nil, func() {} }

// countingClient may do everything, after it has waited for its place.
type countingClient struct {
	session.Client

	placeWait time.Duration
	reports   int
	finished  map[string]int // by command
}

func (*countingClient) MayRead([]byte) error  { return nil }
func (*countingClient) MayWrite([]byte) error { return nil }

func (c *countingClient) Admit(context.Context) error {
	time.Sleep(c.placeWait)
	c.placeWait = 0
	return nil
}

func (c *countingClient) Finished(r session.Report, n int) {
	c.reports++
	c.finished[r.Command] += n
}

// connection is a session whose commands have all arrived.
type connection struct {
	*session.Session

	t       *testing.T
	client  countingClient
	pool    *budget.Pool
	replies []string
	steps   int
}

func newConnection(t *testing.T, store keyspace.Store) *connection {
	c := &connection{t: t, client: countingClient{finished: make(map[string]int)}, pool: budget.NewPool(poolMiB << 20)}
	commands := session.NewCommands(keyspace.New(store), catalog.New(nil, c.pool), false)
	c.Session = commands.NewSession(&c.client, func(v resp.Value, version resp.Version) {
		c.replies = append(c.replies, strings.TrimSpace(string(v.Append(nil, version))))
	})
	return c
}

// deadline is the time of a pipeline.
const deadline = 2500 * time.Millisecond

// execute executes commands that arrive now.
func (c *connection) execute(commands ...string) {
	c.SetDeadline(time.Now().Add(deadline))
	var arrived []resp.Command
	for _, line := range commands {
		arrived = append(arrived, resp.Command{Args: bytes.Fields([]byte(line))})
	}
	ctx := budget.NewContext(c.t.Context(), c.pool)
	for len(arrived) > 0 {
		arrived = arrived[c.Execute(&traffic.Request{Context: ctx}, arrived):]
		ctx.Claim.Release()
		c.steps++
	}
}

// wantServed checks the number of commands before the first ABORTED.
func (c *connection) wantServed(want int) {
	c.t.Helper()
	got := slices.IndexFunc(c.replies, func(r string) bool { return strings.HasPrefix(r, "-ABORTED") })
	if got < 0 {
		got = len(c.replies)
	}
	if got != want {
		c.t.Errorf("%d commands were served, want %d: %q", got, want, c.replies)
	}
}

// repeated returns n repetitions of commands that are separated by semicolons. # stands for the number of the repetition.
func repeated(n int, commands string) (all []string) {
	for i := range n {
		all = append(all, strings.Split(strings.ReplaceAll(commands, "#", fmt.Sprint(i)), ";")...)
	}
	return all
}

// A step begins only in the first 2 s, which here are 21 reads or commits.
func TestWhatTheDeadlineEnds(t *testing.T) {
	reads := repeated(30, "GET a;PING")
	stores := repeated(30, "SET a 1;PING")
	once := func(commands string) []string { return repeated(1, commands) }
	for name, tc := range map[string]struct {
		store    slowStore
		commands []string
		served   int
	}{
		"only reads":                       {slowStore{}, reads, 60},
		"only stores":                      {slowStore{}, stores, 60},
		"transactions of stores":           {slowStore{}, repeated(30, "MULTI;SET a 1;EXEC;PING"), 120},
		"deletions":                        {slowStore{}, repeated(30, "DEL a;PING"), 42},
		"reads after a deletion":           {slowStore{}, slices.Concat(once("DEL a;PING"), reads), 42},
		"stores after a merged deletion":   {slowStore{}, slices.Concat(once("SET b 1;DEL c;PING"), stores), 43},
		"stores after a transaction":       {slowStore{}, slices.Concat(once("MULTI;SET b 1;DEL c;EXEC;PING"), stores), 45},
		"stores after a queued deletion":   {slowStore{}, slices.Concat(once("MULTI;SELECT 0;DEL c;EXEC"), stores), 44},
		"stores after a discarded one":     {slowStore{}, slices.Concat(once("MULTI;DEL c;DISCARD"), stores), 63},
		"stores after a script":            {slowStore{}, slices.Concat(once("EVAL return(1) 0;PING"), stores), 44},
		"a store after reads":              {slowStore{}, slices.Concat(reads, once("SET a 1")), 61},
		"a deletion after reads":           {slowStore{}, slices.Concat(reads, once("GET a;GET b;DEL a")), 62},
		"a deletion after unmerged stores": {slowStore{}, slices.Concat(repeated(30, "SET a #"), once("DEL b")), 30},
		"a script after stores":            {slowStore{}, slices.Concat(stores, once("EVAL return(1) 0")), 60},
		"a late transaction that reads":    {slowStore{}, slices.Concat(reads, once("MULTI;GET a;EXEC")), 63},
		"a late transaction that deletes":  {slowStore{}, slices.Concat(reads, once("MULTI;SET a 1;DEL b;EXEC")), 63},
		"stores after a failed merge":      {slowStore{shared: api.ErrOverloaded}, repeated(30, "SET k# 1"), 30},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newConnection(t, &tc.store)
				c.execute(tc.commands...)
				c.wantServed(tc.served)
			})
		})
	}
}

func TestDeadlineCountsTheWaitForAPlace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConnection(t, new(slowStore))
		c.client.placeWait = time.Second
		c.execute(repeated(30, "PING;DEL a")...)
		c.wantServed(23)
	})
}

// silentStore answers no commit before its timeout.
type silentStore struct{ slowStore }

func (*silentStore) Transact(_ context.Context, r *txn.Request) (*txn.Outcome, error) {
	time.Sleep(r.Timeout)
	return nil, api.ErrUnknownOutcome
}

func TestLateWriteEndsByTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConnection(t, new(silentStore))
		began := time.Now()
		c.execute(append(repeated(10, "GET a;PING"), "DEL a")...)
		if took := time.Since(began); took > deadline || !strings.HasPrefix(c.replies[20], "-UNKNOWN") {
			t.Errorf("the write got %s after %v", c.replies[20], took)
		}
	})
}
