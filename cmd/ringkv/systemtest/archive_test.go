package systemtest

import (
	"context"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/s3test"
	"github.com/ringkv/ringkv/internal/testlog"
	"github.com/ringkv/ringkv/internal/tier"
)

var (
	archiveFor  = flag.Duration("archive-for", 0, "how long TestArchiveDrill kills nodes and archivers, at least")
	archiveCalm = flag.Duration("archive-calm", 0, "how long TestArchiveDrill then runs without faults, with the default interval, to measure what the archives lack")
)

// archiveKey is an age identity that was made for these tests.
const archiveKey = "AGE-SECRET-KEY-13QF6Q3CJ3G9CWF896RNWP5N7XJC9PHHK2J37WVG4FNJY06HNQ2JQQYEL6U\n"

// archiver is a "ringkv archive run".
type archiver struct {
	f      *fleet
	target string
	dir    string   // has the target's files
	key    []string // --key-file, if any
	flags  []string
	binary string // the program that it runs

	cmd   *exec.Cmd
	ended chan struct{}
	log   testlog.Log
}

func (f *fleet) newArchiver(target, dir string, flags ...string) *archiver {
	a := &archiver{f: f, target: target, dir: dir, flags: flags, binary: binary}
	f.t.Cleanup(func() {
		if a.end(syscall.SIGKILL); f.t.Failed() {
			f.t.Logf("log of the archiver to %s:\n%s", target, tail(a.log.String(), 30))
		}
	})
	return a
}

// command returns a command for the archive and the nodes of f.
func (a *archiver) command(f *fleet, args ...string) *exec.Cmd {
	cmd := f.command(context.WithoutCancel(f.t.Context()), f.nodes, slices.Concat(args, a.key)...)
	cmd.Path = a.binary
	cmd.Env = append(cmd.Env, s3test.Env()...)
	return cmd
}

func (a *archiver) must(f *fleet, args ...string) string {
	f.t.Helper()
	out, err := a.command(f, args...).CombinedOutput()
	if err != nil {
		f.t.Fatalf("ringkv %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

func (a *archiver) start() {
	cmd, ended := a.command(a.f, slices.Concat([]string{"archive", "run", a.target}, a.flags)...), make(chan struct{})
	cmd.Stdout, cmd.Stderr = &a.log, &a.log
	if err := cmd.Start(); err != nil {
		a.f.t.Error(err)
		return
	}
	a.cmd, a.ended = cmd, ended
	go func() {
		_ = cmd.Wait()
		close(ended)
	}()
}

// end sends a signal, and returns the exit code.
func (a *archiver) end(s syscall.Signal) int {
	if a.cmd == nil {
		return 0
	}
	_ = a.cmd.Process.Signal(s)
	<-a.ended
	return a.cmd.ProcessState.ExitCode()
}

// refuses requires that the archiver ends by itself, because the cluster is another one.
func (a *archiver) refuses(f *fleet) {
	f.t.Helper()
	a.f = f
	a.start()
	select {
	case <-a.ended:
	case <-time.After(patience):
	}
	if code := a.end(syscall.SIGKILL); code != 1 || !strings.Contains(tail(a.log.String(), 3), "name a new target") {
		f.t.Errorf("the archiver has ended with %d", code)
	}
}

// last returns the time of the last moment, the zero time if there is none.
func (a *archiver) last() time.Time {
	var status struct {
		Spans []struct{ From, To time.Time }
	}
	out, _ := a.command(a.f, "archive", "status", a.target, "--json").Output()
	if json.Unmarshal(out, &status) != nil || len(status.Spans) == 0 {
		return time.Time{}
	}
	return status.Spans[len(status.Spans)-1].To
}

// awaitMoment waits for a moment that has everything that was acknowledged before the call, and returns its time. A cut may have begun
// before the call, so that is the second moment.
func (a *archiver) awaitMoment(c *client.Client) (at time.Time) {
	a.f.t.Helper()
	for range 2 {
		after := time.Now()
		a.f.eventually("a new moment", func() bool {
			_, _ = c.Put(a.f.t.Context(), "tick", nil) // a file without changes is not stored
			at = a.last()
			return at.After(after)
		})
	}
	return at
}

func (a *archiver) files() []string {
	files, _ := filepath.Glob(filepath.Join(a.dir, "2*", "*"))
	return files
}

// TestArchiveDrill keeps two archives, one in a directory and an encrypted one in a bucket, while clients transfer money and nodes and
// archivers are killed. Every moment must have the right total. Then all nodes are lost, and a cluster of another shape is restored.
func TestArchiveDrill(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inWay(t, testArchiveDrill, secured, today)
}

func testArchiveDrill(t *testing.T) {
	s3, dir := s3test.Start(t), t.TempDir()
	old := newFleet(t, 3)
	old.startReady(0, 1, 2)
	c := old.client()
	defer c.Close()
	b := newBank(old)
	b.open(t)
	archivers := []*archiver{
		old.newArchiver(filepath.Join(dir, "archive"), filepath.Join(dir, "archive"), "--name", "near"),
		old.newArchiver(s3.URL("shop"), filepath.Join(s3.Dir, "shop"), "--name", "far", "--full-every", "10s"),
	}
	archivers[1].key = []string{"--key-file", filepath.Join(dir, "key")}
	if err := os.WriteFile(filepath.Join(dir, "key"), []byte(archiveKey), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, a := range archivers {
		if *archiveCalm == 0 {
			a.flags = append(a.flags, "--interval", "500ms")
		}
		a.start()
	}
	archivers[0].awaitMoment(c)
	once, before := old.order(t, "before the disaster"), old.useEverything(t) // only the changes have these

	ctx, endWork := context.WithCancel(t.Context())
	var working sync.WaitGroup
	defer working.Wait()
	defer endWork()
	for id := range pickByFlag(*archiveFor, 2, 8) {
		working.Go(func() { b.work(ctx, id) })
	}
	kills := b.killWithArchivers(archivers)
	for _, a := range archivers {
		a.awaitMoment(c)
	}
	lastWrite := old.writeTime(c, *archiveCalm)
	endWork()
	for _, p := range old.nodes {
		p.signal(syscall.SIGKILL)
	}
	for _, a := range archivers {
		if code := a.end(syscall.SIGTERM); code != 0 {
			t.Errorf("SIGTERM has ended an archiver with %d", code)
		}
		a.must(old, "archive", "verify", a.target)
		t.Logf("%s: %d moments sum right; %d kills of nodes, %d transfers", a.flags[1], a.checkMoments(), kills, b.moved.Load())
		if *archiveCalm > 0 {
			t.Logf("%s lacks the last %v", a.flags[1], lastWrite.Sub(a.archivedTime()).Round(time.Millisecond))
		}
	}

	f := newFleet(t, 1)
	f.extra = []string{"--partitions", "4"}
	f.startReady(0)
	archivers[1].must(f, "restore", archivers[1].target, "--at", "latest")
	newBank(f).snapshotThroughEachNode(t)
	if again := f.order(t, "before the disaster"); again != once {
		t.Errorf("the same idempotency key again:\n%s\nwant\n%s", again, once)
	}
	before.goOn(t, f)
	archivers[0].refuses(f)
}

func pickByFlag(flag time.Duration, without, with int) int {
	if flag == 0 {
		return without
	}
	return with
}

// killWithArchivers kills at least one node, and meanwhile the archivers in turn.
func (b *bank) killWithArchivers(archivers []*archiver) (kills int) {
	ctx, cancel := context.WithCancel(b.f.t.Context())
	var killing sync.WaitGroup
	defer killing.Wait()
	defer cancel()
	killing.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			b.f.pause(time.Second + rand.N(time.Second+*archiveFor/10))
			a := archivers[i%len(archivers)]
			if code := a.end(syscall.SIGKILL); code != -1 {
				b.f.t.Errorf("an archiver has ended by itself, with %d", code)
			}
			a.start()
		}
	})
	for begun := time.Now(); kills == 0 || time.Since(begun) < *archiveFor; kills++ {
		b.killOne()
	}
	return kills
}

// writeTime writes the time into a key for so long, and returns the last one that was acknowledged.
func (f *fleet) writeTime(c *client.Client, d time.Duration) (last time.Time) {
	for begun := time.Now(); time.Since(begun) < d; f.pause(10 * time.Millisecond) {
		now := time.Now()
		if _, err := c.Put(f.t.Context(), "time", []byte(now.Format(time.RFC3339Nano))); err == nil {
			last = now
		}
	}
	return last
}

// archivedTime returns what writeTime had written at the latest moment.
func (a *archiver) archivedTime() time.Time {
	f := newFleet(a.f.t, 1)
	f.startReady(0)
	defer f.nodes[0].kill()
	a.must(f, "restore", a.target, "--at", "latest", "--prefix", "time")
	c := f.client()
	defer c.Close()
	item, err := c.Get(f.t.Context(), "time")
	archived, bad := time.Parse(time.RFC3339Nano, string(item.Value))
	if err := errors.Join(err, bad); err != nil {
		f.t.Fatal(err)
	}
	return archived
}

// checkMoments sums the accounts of each moment. A file is no moment if a kill has broken the full backup before it.
func (a *archiver) checkMoments() (moments int) {
	t, file := a.f.t, filepath.Join(a.f.t.TempDir(), "moment.backup")
	for _, name := range a.files() {
		number, _, _ := strings.Cut(filepath.Base(name), "-")
		out, err := a.command(a.f, "archive", "extract", a.target, file, "--at", number).CombinedOutput()
		if err != nil && strings.Contains(string(out), "full backup is not complete") {
			continue
		} else if err != nil {
			t.Fatalf("extract %s: %v\n%s", name, err, out)
		}
		if total, err := totalOf(file); err != nil || total != bankAccounts*bankOpening {
			t.Errorf("%s: %d in all accounts, %v; want %d", name, total, err, bankAccounts*bankOpening)
		}
		moments++
	}
	if moments < 2 {
		t.Errorf("%s has %d moments", a.target, moments)
	}
	return moments
}

// TestDisasterCommands runs the commands of the first two sections of docs/disaster.md.
func TestDisasterCommands(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	page, _, _ := strings.Cut(readFile(t, "docs/disaster.md"), "\n## Some nodes")
	steps := blocks(page, "sh")
	if len(steps) != 3 {
		t.Fatalf("the page has %d blocks of commands, and this test knows 3", len(steps))
	}
	safe := t.TempDir()
	f, c := startCluster(t, 1, "--partitions", "4")
	a := f.newArchiver(filepath.Join(safe, "ringkv"), "", "--interval", "50ms")
	a.start()
	a.awaitMoment(c)
	put := func(key, value string, opts ...client.PutOption) {
		if _, err := c.Put(t.Context(), key, []byte(value), opts...); err != nil {
			t.Fatal(err)
		}
	}
	put("shop/hat", "red", client.TTL(time.Hour), client.ContentType("text/plain"), client.ContentEncoding("br"))
	put("shop/\xff", "")
	put("shop/till", "100")
	put("other", "old")
	good := a.awaitMoment(c)
	a.must(f, "delete", "--prefix", "shop/")
	put("shop/till", "0")
	put("shop/new", "since")
	put("other", "new")
	a.awaitMoment(c)

	run := func(f *fleet, block string) {
		t.Helper()
		block = strings.NewReplacer("/mnt/safe", safe, "2030-01-31T14:04:00Z", good.Format(time.RFC3339Nano)).Replace(block)
		for line := range strings.Lines(block) {
			line, _, _ = strings.Cut(line, "#")
			if args := strings.Fields(line)[1:]; slices.Contains(args, "run") {
				next := f.newArchiver(args[2], "", append(args[3:], "--interval", "50ms")...)
				next.start()
				f.eventually("a new archive", func() bool { return !next.last().IsZero() })
			} else {
				a.must(f, args...)
			}
		}
	}
	has := func(c *client.Client, want string) {
		t.Helper()
		var got []string
		for item, err := range c.List(t.Context(), client.ListOptions{End: "tick"}) {
			if err != nil {
				t.Fatal(err)
			}
			got = append(got, fmt.Sprintf("%s=%s", item.Key, item.Value))
		}
		hat, err := c.Get(t.Context(), "shop/hat")
		if strings.Join(got, " ") != want || err != nil || hat.TTL == 0 || hat.ContentType != "text/plain" || hat.ContentEncoding != "br" {
			t.Errorf("keys %q, want %q; %+v, %v", got, want, hat, err)
		}
	}
	run(f, steps[0])
	has(c, "other=new shop/hat=red shop/new=since shop/till=0 shop/\xff=")
	run(f, steps[1])
	const mended = "check/hat=red check/till=100 check/\xff= other=new shop/hat=red shop/new=since shop/till=100 shop/\xff="
	has(c, mended)

	a.awaitMoment(c)
	f.nodes[0].kill()
	second, c := startCluster(t, 1, "--partitions", "2")
	run(second, steps[2])
	has(c, mended)
}

// TestArchiverRefusesOldDirectories puts the only data directory back to an old copy.
func TestArchiverRefusesOldDirectories(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, c := startCluster(t, 1, "--partitions", "2")
	p, old := f.nodes[0], filepath.Join(t.TempDir(), "old")
	a := f.newArchiver(t.TempDir(), "", "--interval", "50ms")
	a.start()
	a.awaitMoment(c)
	if err := errors.Join(p.stop(), exec.Command("cp", "-a", p.dir, old).Run()); err != nil {
		t.Fatal(err)
	}
	f.startReady(0)
	for range 100 {
		if _, err := c.Put(t.Context(), "key", nil); err != nil {
			t.Fatal(err)
		}
	}
	a.awaitMoment(c)
	a.end(syscall.SIGKILL)
	other, _ := startCluster(t, 1, "--partitions", "2")
	a.refuses(other)
	if status := a.must(f, "archive", "status", a.target); strings.Contains(status, "has ended") {
		t.Errorf("after a wrong --node: %s", status)
	}
	p.kill()
	newer := p.dir
	p.dir = old
	f.startReady(0)
	a.refuses(f)

	p.kill()
	p.dir = newer // no index is behind the archive, as after enough new writes
	f.startReady(0)
	a.refuses(f)
}
