package rollback_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/rollback"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/memnet"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const nodeAddr = "10.0.0.1:8080"

// sums is the group of all tests. It adds each entry to the key of its journal's name below "sum/".
var sums = client.Group{Journals: "ledger/", Positions: "at/", Effects: []string{"sum/"}, OnProblem: func(client.JournalProblem) {}}

func add(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
	n, err := strconv.ParseInt(string(e.Value), 10, 64)
	tx.Add("sum/"+e.Name, n)
	return err
}

// scene is a real node in virtual time.
type scene struct {
	*testing.T
	ctx     context.Context //nolint:containedctx // that of the test
	c       *client.Client
	clients *memnet.Host
}

func inScene(t *testing.T, test func(s *scene)) {
	now := time.Now()
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(now))
		t.Cleanup(func() { time.Sleep(time.Minute) }) // memberlist does not wait for its goroutines
		network := memnet.New(1, 100*time.Microsecond)
		host := network.Host(netip.MustParseAddrPort(nodeAddr).Addr())
		s := &scene{T: t, ctx: t.Context(), clients: network.Host(netip.MustParseAddr("10.0.1.1"))}
		node, err := wholenode.Start(cluster.Config{
			Name: "n1", DataDir: t.TempDir(), HTTP: nodeAddr, Peer: "10.0.0.1:7947", Gossip: "10.0.0.1:7946",
			Partitions: 4, MemoryBytes: budget.MinBytes, Network: host,
		})
		s.must(err)
		srv, err := node.NewServer(server.Config{})
		s.must(err)
		ln, err := host.Listen(nodeAddr)
		s.must(err)
		served := make(chan error, 1)
		go func() { served <- srv.Serve(ln) }()
		t.Cleanup(func() { s.must(errors.Join(srv.Shutdown(context.WithoutCancel(s.ctx)), <-served, node.Close())) })
		s.await("the node is ready", func() bool {
			return node.Ready(s.ctx) == nil && node.Level() == feature.Newest && node.Incarnation().Current() != 0
		})
		s.c = s.connect(nil)
		test(s)
	})
}

func (s *scene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *scene) await(what string, so func() bool) {
	s.Helper()
	for end := time.Now().Add(time.Minute); !so(); time.Sleep(100 * time.Millisecond) {
		if time.Now().After(end) {
			s.Fatalf("not within a minute: %s", what)
		}
	}
}

// connect returns a client that calls before, unless that is nil, ahead of each of its calls.
func (s *scene) connect(before func(*client.Call)) *client.Client {
	cfg := client.Config{Nodes: []string{nodeAddr}, Network: s.clients}
	if before != nil {
		cfg.Hook = func(ctx context.Context, call *client.Call) (context.Context, func()) {
			before(call)
			return ctx, nil
		}
	}
	c, err := client.New(cfg)
	s.must(err)
	s.Cleanup(func() { _ = c.Close() })
	return c
}

// work runs a worker until stop is called, or the test ends.
func (s *scene) work(handle func(context.Context, *client.Tx, client.GroupEntry) error) (stop func()) {
	c := s.connect(nil)
	stop = routine.Start(s.ctx, func(ctx context.Context) {
		if err := c.Consume(ctx, sums, handle); ctx.Err() == nil {
			s.Errorf("the worker has ended: %v", err)
		}
	})
	s.Cleanup(stop)
	return stop
}

func (s *scene) transact(t *client.Txn) {
	s.Helper()
	_, err := s.c.Transact(s.ctx, t)
	s.must(err)
}

func (s *scene) append(name string, values ...string) {
	s.Helper()
	for _, value := range values {
		s.transact(client.NewTxn().Append("ledger/"+name, []byte(value)))
	}
}

func (s *scene) put(key, value string) { s.transact(client.NewTxn().Put(key, []byte(value))) }

// plant writes a key of any type, as only the tools of groups do.
func (s *scene) plant(key, contentType, value string) {
	s.transact(client.NewTxn(client.Managed()).PutAs(key, contentType, []byte(value)))
}

func (s *scene) deleteEntries(name string, numbers ...int64) {
	for _, n := range numbers {
		s.transact(client.NewTxn().Delete(client.EntryKey("ledger/"+name, n)))
	}
}

func (s *scene) deleteJournal(name string) {
	s.Helper()
	if done, err := s.c.DeleteJournal(s.ctx, "ledger/"+name, client.DeleteJournalOptions{}); err != nil || !done.Deleted {
		s.Fatalf("delete %s: %+v, %v", name, done, err)
	}
}

// values maps the names directly below a folder to their values.
type values map[string]string

func (s *scene) folder(prefix string) values {
	s.Helper()
	found := values{}
	for it, err := range s.c.List(s.ctx, client.ListOptions{Prefix: prefix, Delimiter: "/"}) {
		if s.must(err); !it.Folded {
			found[strings.TrimPrefix(it.Key, prefix)] = string(it.Value)
		}
	}
	return found
}

// settle gives the workers the time to notice a rollback, and then compares the sums.
func (s *scene) settle(want values) {
	s.Helper()
	time.Sleep(15 * time.Second)
	if got := s.folder("sum/"); !maps.Equal(got, want) {
		s.Fatalf("the sums are %v, want %v", got, want)
	}
}

// state is "" if the group does not exist.
func (s *scene) state() keyformat.GroupState {
	it, err := s.c.Get(s.ctx, "at/"+keyformat.GroupJournals)
	if errors.Is(err, client.ErrNotFound) {
		return ""
	}
	s.must(err)
	d, err := keyformat.ParseDefinition(it.ContentType, it.Value)
	s.must(err)
	return d.State
}

func (s *scene) backup(prefix string) *rollback.Source {
	s.Helper()
	body, err := s.c.Backup(s.ctx, prefix)
	s.must(err)
	file, err := io.ReadAll(body)
	s.must(errors.Join(err, body.Close()))
	items := func(yield func(client.Item, error) bool) { archive.Items(bytes.NewReader(file), "", "")(yield) }
	return &rollback.Source{Items: items, Prefix: prefix}
}

// beforeEffects returns a source that calls do when a run has written the positions. Prepare reads a source twice.
func beforeEffects(source *rollback.Source, do func()) *rollback.Source {
	passes := 0
	return &rollback.Source{Items: func(yield func(client.Item, error) bool) {
		passes++
		if passes == 3 {
			do()
		}
		source.Items(yield)
	}}
}

func to(source *rollback.Source) rollback.Request {
	return rollback.Request{Positions: "at/", Source: source}
}

func accepting(source *rollback.Source) rollback.Request {
	return rollback.Request{Positions: "at/", Source: source, AcceptLoss: true}
}

func run(ctx context.Context, c *client.Client, r rollback.Request) (rollback.Count, error) {
	plan, err := rollback.Prepare(ctx, c, r)
	if err != nil {
		return rollback.Count{}, err
	}
	return plan.Run(ctx)
}

func (s *scene) rollBack(r rollback.Request, want rollback.Count) {
	s.Helper()
	if got, err := run(s.ctx, s.c, r); err != nil || got != want {
		s.Fatalf("the rollback has counted %+v, want %+v: %v", got, want, err)
	}
}

func (s *scene) wantRefusal(err error, text string) {
	s.Helper()
	if !errors.As(err, new(*rollback.RefusedError)) || !strings.Contains(err.Error(), text) {
		s.Fatalf("the error is %v, want a refusal with %q", err, text)
	}
}

func (s *scene) refused(r rollback.Request, text string) {
	s.Helper()
	_, err := rollback.Prepare(s.ctx, s.c, r)
	s.wantRefusal(err, text)
}

// begin starts a worker, and returns a backup in which it has handled the one entry, 10, of the journal {7}.
func (s *scene) begin() (early *rollback.Source, stop func()) {
	s.append("{7}", "10")
	stop = s.work(add)
	s.settle(values{"{7}": "10"})
	return s.backup(""), stop
}
