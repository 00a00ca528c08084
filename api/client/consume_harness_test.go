package client_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

var pointsGroup = client.Group{Journals: "ledger/", Positions: "points/at/", Effects: []string{"points/"}}

type entryFunc = func(context.Context, *client.Tx, client.GroupEntry) error

// countEntry counts an entry in "points/" + its name. The bounds fail unless each entry takes effect once, and in order.
func countEntry(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
	tx.Add("points/"+e.Name, 1, client.AtLeast(e.Position.Number), client.AtMost(e.Position.Number))
	return nil
}

// market is a mock cluster with journals below "ledger/", for use in virtual time. The value of an entry is its number.
type market struct {
	t       *testing.T
	cluster *clienttest.Cluster
	c       *client.Client

	mu       sync.Mutex // guards problems
	problems []client.JournalProblem
}

func newMarket(t *testing.T) *market {
	m := &market{t: t, cluster: newCluster(t, 1)}
	m.c = m.newClient()
	return m
}

func (m *market) newClient() *client.Client {
	return newClient(m.t, client.Config{Nodes: m.cluster.Addrs(), Direct: true})
}

func (m *market) commit(t *client.Txn) {
	m.t.Helper()
	if _, err := m.c.Transact(m.t.Context(), t); err != nil {
		m.t.Error(err)
	}
}

func (m *market) number(key string) int64 {
	m.t.Helper()
	item, err := m.c.Get(m.t.Context(), key)
	if err != nil && !errors.Is(err, client.ErrNotFound) {
		m.t.Error(err)
	}
	n, _ := item.Int()
	return n
}

// append adds n entries to a journal.
func (m *market) append(name string, n int) {
	m.t.Helper()
	last := m.number("ledger/" + name)
	for ; n > 0; n -= 16 {
		t := client.NewTxn()
		for range min(n, 16) {
			last++
			t.Append("ledger/"+name, strconv.AppendInt(nil, last, 10))
		}
		m.commit(t)
	}
}

// start runs a worker until stop is called, or the test ends.
func (m *market) start(c *client.Client, g client.Group, fn entryFunc) (stop func()) {
	g.OnProblem = func(p client.JournalProblem) {
		m.mu.Lock()
		defer m.mu.Unlock()
		m.problems = append(m.problems, p)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error)
	go func() { ended <- c.Consume(ctx, g, fn) }()
	stop = sync.OnceFunc(func() {
		cancel()
		if err := <-ended; !errors.Is(err, context.Canceled) && !errors.Is(err, client.ErrClosed) {
			m.t.Errorf("Consume returned %v", err)
		}
	})
	m.t.Cleanup(stop)
	return stop
}

// wantPoints waits for d, and compares the effects of countEntry.
func (m *market) wantPoints(d time.Duration, want map[string]int64) {
	m.t.Helper()
	time.Sleep(d)
	for name, n := range want {
		if got := m.number("points/" + name); got != n {
			m.t.Errorf("%d entries of %s have taken effect, want %d", got, name, n)
		}
	}
}

// wantReported compares the distinct problems that workers have reported since the last call, each as "NAME KIND".
func (m *market) wantReported(want ...string) {
	m.t.Helper()
	m.mu.Lock()
	defer m.mu.Unlock()
	var got []string
	for _, p := range m.problems {
		got = append(got, fmt.Sprint(p.Name, " ", p.Kind))
	}
	slices.Sort(got)
	if !slices.Equal(slices.Compact(got), want) {
		m.t.Errorf("workers have reported %+v, want %q", m.problems, want)
	}
	m.problems = nil
}

// wantListed compares the result of Journals, each element as "NAME BACKLOG" or "NAME KIND".
func (m *market) wantListed(want ...string) {
	m.t.Helper()
	var got []string
	for j, err := range m.c.Journals(m.t.Context(), pointsGroup) {
		switch {
		case err != nil:
			m.t.Fatal(err)
		case j.Problem != nil:
			got = append(got, fmt.Sprint(j.Name, " ", j.Problem.Kind))
		default:
			got = append(got, fmt.Sprint(j.Name, " ", j.Backlog()))
		}
	}
	if !slices.Equal(got, want) {
		m.t.Errorf("Journals yields %q, want %q", got, want)
	}
}

// resume continues a journal after an entry of any version, and lets countEntry expect the next one.
func (m *market) resume(name string, after int64) {
	m.t.Helper()
	m.commit(client.NewTxn().Put("points/"+name, strconv.AppendInt(nil, after, 10)))
	status, err := m.c.JournalStatus(m.t.Context(), pointsGroup, name)
	if err == nil {
		err = m.c.Resume(m.t.Context(), pointsGroup, status, client.JournalPosition{Number: after})
	}
	if err != nil {
		m.t.Error(err)
	}
}

// fill appends n entries to each of so many journals, and returns how many each then has.
func (m *market) fill(journals, n int) map[string]int64 {
	last := make(map[string]int64)
	for i := range journals {
		name := fmt.Sprintf("{%d}", i)
		m.append(name, n)
		last[name] = m.number("ledger/" + name)
	}
	return last
}

func firstLeftGroup() client.Group {
	g := pointsGroup
	g.FromFirstLeft = true
	return g
}

// create creates the group without a worker.
func (m *market) create(g client.Group) {
	m.t.Helper()
	if err := m.c.CreateGroup(m.t.Context(), g); err != nil {
		m.t.Fatal(err)
	}
}

// setCounter changes the number of a counter, and keeps its id, as the loss of recent writes would.
func (m *market) setCounter(name string, number int64) {
	m.t.Helper()
	m.commit(client.NewTxn(client.Managed()).Add("ledger/"+name, number-m.number("ledger/"+name)))
}

// wantStored compares the beginnings of keys' values; "" stands for an absent key.
func (m *market) wantStored(want map[string]string) {
	m.t.Helper()
	for key, start := range want {
		item, err := m.c.Get(m.t.Context(), key)
		if (start == "") != errors.Is(err, client.ErrNotFound) || !bytes.HasPrefix(item.Value, []byte(start)) {
			m.t.Errorf("%s is %q, %v; want %q", key, item.Value, err, start)
		}
	}
}

// peekBody returns the body of a request, and leaves it for the node.
func peekBody(r *http.Request) []byte {
	body, _ := io.ReadAll(r.Body)
	r.Body = io.NopCloser(bytes.NewReader(body))
	return body
}
