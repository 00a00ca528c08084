package main

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/archivetest"
)

// rollbackScene is a real node, because the fake one takes no backups.
type rollbackScene struct {
	*testing.T
	addr string
	c    *client.Client
}

func newRollbackScene(t *testing.T) *rollbackScene {
	t.Chdir(t.TempDir())
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	s := &rollbackScene{T: t}
	s.must(err)
	s.addr = ln.Addr().String()
	node, err := wholenode.Start(cluster.Config{
		Name: "n1", DataDir: t.TempDir(), HTTP: s.addr, Peer: "127.0.0.1:0", Gossip: "127.0.0.1:0",
		Partitions: 4, MemoryBytes: budget.MinBytes,
	})
	s.must(err)
	srv, err := node.NewServer(server.Config{})
	s.must(err)
	served := make(chan error, 1)
	go func() { served <- srv.Serve(ln) }()
	s.c, err = client.New(client.Config{Nodes: []string{s.addr}})
	s.must(err)
	t.Cleanup(func() {
		s.must(errors.Join(s.c.Close(), srv.Shutdown(context.WithoutCancel(t.Context())), <-served, node.Close()))
	})
	s.await("the node is ready", func() bool {
		return node.Ready(t.Context()) == nil && node.Level() == feature.Newest && node.Incarnation().Current() != 0
	})
	return s
}

func (s *rollbackScene) must(err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

func (s *rollbackScene) await(what string, so func() bool) {
	s.Helper()
	ctx, cancel := context.WithTimeout(s.Context(), 4*time.Minute)
	defer cancel()
	for range routine.Ticks(ctx, 20*time.Millisecond) {
		if so() {
			return
		}
	}
	s.Fatalf("never: %s", what)
}

// ringkv runs a command line without quotes, and checks its exit code and its output.
func (s *rollbackScene) ringkv(code int, line string, want ...string) {
	s.Helper()
	var out strings.Builder
	a := &app{App: &cli.App{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Env: []string{"RINGKV_NODES=" + s.addr}}}
	if got := a.main(strings.Fields(line)); got != code {
		s.Fatalf("%s: exit code %d, want %d\n%s", line, got, code, &out)
	}
	for _, text := range want {
		if !strings.Contains(out.String(), text) {
			s.Fatalf("%s: the output lacks %q\n%s", line, text, &out)
		}
	}
}

// consume runs a worker of a tenant's group until its sum is this one. The group has then handled all entries.
func (s *rollbackScene) consume(tenant, sum string) {
	s.Helper()
	g := client.Group{Journals: tenant + "ledger/", Positions: tenant + "at/", Effects: []string{tenant + "sum/"}}
	defer routine.Start(s.Context(), func(ctx context.Context) {
		err := s.c.Consume(ctx, g, func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
			n, err := strconv.ParseInt(string(e.Value), 10, 64)
			tx.Add(tenant+"sum/"+e.Name, n)
			return err
		})
		if ctx.Err() == nil {
			s.Errorf("the worker has ended: %v", err)
		}
	})()
	s.await("the backlog is 0", func() bool {
		status, err := s.c.JournalStatus(s.Context(), g, "{7}")
		return err == nil && status.Position != nil && status.Backlog() == 0
	})
	s.ringkv(0, "list --values "+tenant+"sum/{7}", "\t"+sum+"\n")
}

func TestGroupRollback(t *testing.T) {
	s := newRollbackScene(t)
	s.ringkv(0, "txn --append a/ledger/{7}=10")
	s.consume("a/", "10")
	s.ringkv(0, "put a/sum/brief 1 --ttl 1s")
	s.ringkv(0, "backup early.backup")
	s.ringkv(0, "backup positions.backup --prefix a/at/")
	s.archive("archive", "key.txt")
	s.ringkv(0, "txn --append a/ledger/{7}=20")
	s.consume("a/", "30")
	s.await("the key has expired", func() bool {
		_, err := s.c.Get(s.Context(), "a/sum/brief")
		return errors.Is(err, client.ErrNotFound)
	})
	s.ringkv(0, "delete --prefix a/sum/") // the mistake

	// These change nothing.
	s.ringkv(2, "group rollback a/at/", "give one of")
	s.ringkv(2, "group rollback a/at/ early.backup --to-start", "give one of")
	s.ringkv(2, "group rollback a/at --to-start", "must name a folder")
	s.ringkv(2, "group rollback a/at/ - --yes", "no pipe")
	s.ringkv(2, "group rollback a/at/ archive --yes", "--at is missing")
	s.ringkv(2, "group rollback a/at/ early.backup", `sets the position in 1 journal of "a/ledger/"`, `first backs up "a/"`, "add --yes")
	s.ringkv(2, "group rollback a/at/ early.backup --yes --backup positions.backup", "positions.backup exists")
	s.ringkv(1, "group rollback a/at/ early.backup --yes --backup no/such.backup", "no backup was written")
	s.ringkv(1, "group rollback a/at/ positions.backup --yes", `the source lacks "a/sum/"`)
	s.ringkv(1, "group rollback a/at/ key.txt --yes", "not a backup")
	s.ringkv(3, "get a/sum/{7}")

	s.ringkv(0, "group rollback a/at/ early.backup --yes", `rolled back "a/at/"`)
	s.ringkv(3, "get a/sum/brief")
	s.consume("a/", "30")

	saved, err := filepath.Glob("before-rollback-*.backup")
	if err != nil || len(saved) != 1 {
		t.Fatalf("the backups of the present state are %v: %v", saved, err)
	}
	s.ringkv(0, "group rollback a/at/ --yes "+saved[0])
	s.ringkv(3, "get a/sum/{7}")

	s.ringkv(0, "group rollback a/at/ archive --at latest --key-file key.txt --yes", "restore point")
	s.ringkv(0, "get a/sum/{7}", "10")
	s.consume("a/", "30")

	s.ringkv(0, "group rollback a/at/ --to-start --yes")
	s.ringkv(3, "get a/sum/{7}")
	s.consume("a/", "30")

	s.ringkv(0, "journal trim a/ledger/{7} --keep 1")
	s.ringkv(1, "group rollback a/at/ --to-start --yes", "1 entry is gone", "--accept-loss")
	s.ringkv(0, "group rollback a/at/ --to-start --yes --accept-loss", "loses the effects of 1 entry")
	s.consume("a/", "20")

	s.ringkv(0, "restore early.backup --prefix a/ledger/ --into b/ledger/")
	s.ringkv(1, "group rollback b/at/ positions.backup --prefix a/ --into b/ --yes", `the source lacks "b/sum/"`)
	s.ringkv(0, "group rollback b/at/ early.backup --prefix a/ --into b/ --yes", "creates the group")
	s.ringkv(0, "txn --append b/ledger/{7}=5")
	s.consume("b/", "15")
}

// archive writes a new key, and an encrypted archive with the present state.
func (s *rollbackScene) archive(dir, keyFile string) {
	s.must(errors.Join(os.Rename(archivetest.New(s, s.TempDir(), "other", true).KeyFile, keyFile), os.Mkdir(dir, 0o700)))
	key, err := archive.ReadKey(keyFile)
	s.must(err)
	to, err := target.Parse(dir, os.Getenv)
	s.must(err)
	cfg := archive.Config{
		Settings: archive.DefaultSettings(), Cluster: s.c, Target: to, Key: key, Logger: slog.New(slog.DiscardHandler), Now: time.Now,
	}
	defer routine.Start(s.Context(), func(ctx context.Context) {
		if err := archive.Run(ctx, cfg); err != nil {
			s.Error(err)
		}
	})()
	s.await("the archive has a restore point", func() bool {
		files, err := archive.List(s.Context(), to)
		return err == nil && len(files.Spans()) > 0
	})
}
