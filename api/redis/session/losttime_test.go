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

	waits  traffic.Waits // that each reports
	shared error         // of each commit with several operations
}

func (*slowStore) CheckValue(int) error                             { return nil }
func (*slowStore) WriteMemory(int64) int64                          { return 0 }
func (*slowStore) Expire(context.Context, [][]byte) map[string]bool { return nil }
func (*slowStore) ReadStale(context.Context, [][]byte) []txn.Item   { return nil }

func (s *slowStore) Read(ctx context.Context, keys [][]byte) ([]txn.Item, error) {
	traffic.Of(ctx).Waited(s.waits)
	time.Sleep(100 * time.Millisecond)
	return make([]txn.Item, len(keys)), nil
}

func (s *slowStore) Transact(ctx context.Context, r *txn.Request) (*txn.Outcome, error) {
	traffic.Of(ctx).Waited(s.waits)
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

func (c *connection) execute(commands ...string) {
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

// No attempt begins after more than 1.6 s are lost, which here are 17 reads or commits.
func TestWhatTheBudgetCounts(t *testing.T) {
	reads := repeated(30, "GET a;PING")
	writes := repeated(30, "SET a 1;PING")
	for name, tc := range map[string]struct {
		store    slowStore
		commands []string
		served   int
	}{
		"no rival":                    {slowStore{}, writes, 60},
		"locks":                       {slowStore{waits: traffic.Lock}, writes, 34},
		"memory":                      {slowStore{waits: traffic.Memory}, writes, 34},
		"only reads":                  {slowStore{waits: traffic.Lock}, reads, 60},
		"reads after a write":         {slowStore{waits: traffic.Lock}, slices.Concat(writes[:2], reads), 34},
		"a write after reads":         {slowStore{waits: traffic.Lock}, slices.Concat(reads, repeated(1, "GET a;GET b;SET a 1")), 62},
		"a transaction that reads":    {slowStore{waits: traffic.Lock}, slices.Concat(reads, repeated(1, "MULTI;GET a;EXEC")), 63},
		"a transaction that writes":   {slowStore{waits: traffic.Lock}, slices.Concat(reads, repeated(1, "MULTI;SET a 1;EXEC")), 62},
		"writes after a failed merge": {slowStore{shared: api.ErrOverloaded}, repeated(30, "SET k# 1"), 16},
		"jobs after a failed merge":   {slowStore{shared: api.ErrOverloaded}, repeated(30, "HSET k# f 1"), 8},
		"writes of too large a merge": {slowStore{shared: api.ErrTooLarge}, repeated(30, "SET k# 1"), 30},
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

func TestWaitForAPlaceIsLostTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConnection(t, &slowStore{waits: traffic.Lock})
		c.client.placeWait = time.Second
		c.execute(repeated(30, "PING;SET a 1")...)
		c.wantServed(15)
	})
}

func TestWaitForAScriptIsLostTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConnection(t, new(slowStore))
		for range 3 {
			time.AfterFunc(time.Second, c.OccupyScripts())
			c.execute("EVAL return(1) 0")
			time.Sleep(2 * time.Second)
		}
		c.wantServed(2)
	})
}

// silentStore answers no commit before its timeout.
type silentStore struct{ slowStore }

func (*silentStore) Transact(_ context.Context, r *txn.Request) (*txn.Outcome, error) {
	time.Sleep(r.Timeout)
	return nil, api.ErrUnknownOutcome
}

func TestFirstWriteHasTheRestOfTheBudget(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newConnection(t, &silentStore{slowStore{waits: traffic.Lock}})
		began := time.Now()
		c.execute(append(repeated(10, "GET a;PING"), "SET a 1")...)
		if took := time.Since(began); took > keyspace.Timeout || !strings.HasPrefix(c.replies[20], "-UNKNOWN") {
			t.Errorf("the write got %s after %v", c.replies[20], took)
		}
	})
}
