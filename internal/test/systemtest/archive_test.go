package systemtest

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/s3test"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

var (
	archiveFor  = flag.Duration("archive-for", 0, "how long TestArchiveDrill kills nodes and archivers, at least")
	archiveCalm = flag.Duration("archive-calm", 0, "how long TestArchiveDrill then runs without faults, with the default interval, to measure what the archives lack")
)

// archiveKey is an age identity that was made for these tests.
const archiveKey = "AGE-SECRET-KEY-13QF6Q3CJ3G9CWF896RNWP5N7XJC9PHHK2J37WVG4FNJY06HNQ2JQQYEL6U\n"

// archiverRefuses requires that the archiver ends by itself, because the cluster is another one.
func archiverRefuses(a *fleet.Archiver, f *fleet.Fleet) {
	f.T.Helper()
	a.Fleet = f
	a.Start()
	select {
	case <-a.Ended:
	case <-time.After(fleet.Patience):
	}
	if code := a.End(syscall.SIGKILL); code != 1 || !strings.Contains(fleet.Tail(a.Log.String(), 3), "name a new target") {
		f.T.Errorf("the archiver has ended with %d", code)
	}
}

// TestArchiveDrill keeps two archives, one in a directory and an encrypted one in a bucket, while clients transfer money and nodes and
// archivers are killed. Every moment must fit the histories. Then all nodes are lost, and a cluster of another shape is restored.
func TestArchiveDrill(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testArchiveDrill, fleet.Secured, fleet.Today)
}

func testArchiveDrill(t *testing.T) {
	s3, dir := s3test.Start(t), t.TempDir()
	old := fleet.New(t, 3)
	old.StartReady(0, 1, 2)
	c := old.Client()
	defer c.Close()
	l := startLoad(old, workload.Config{
		Parts: workload.Bank | workload.Lists | workload.Receipts | workload.Journals, Clients: pickByFlag(*archiveFor, 2, 8),
		Pause: pickByFlag(*archiveFor, briskPause, 0), Accounts: pickByFlag(*archiveFor, usualAccounts, manyAccounts),
	})
	archivers := []*fleet.Archiver{
		old.NewArchiver(filepath.Join(dir, "archive"), filepath.Join(dir, "archive"), "--name", "near"),
		old.NewArchiver(s3.URL("shop"), filepath.Join(s3.Dir, "shop"), "--name", "far", "--full-every", "10s"),
	}
	archivers[1].Key = []string{"--key-file", filepath.Join(dir, "key")}
	if err := os.WriteFile(filepath.Join(dir, "key"), []byte(archiveKey), 0o600); err != nil {
		t.Fatal(err)
	}
	for _, a := range archivers {
		if *archiveCalm == 0 {
			a.Flags = append(a.Flags, "--interval", "500ms")
		}
		a.Start()
	}
	archivers[0].AwaitMoment(c)
	once, before := placeOrder(t, old, "before the disaster"), useEverything(t, old) // only the changes have these

	kills := killWithArchivers(old, l.faults, archivers)
	l.require(l.enough)
	archived := l.trace.Now() // the latest moment must have all that was acknowledged until now
	for _, a := range archivers {
		a.AwaitMoment(c)
	}
	lastWrite := writeTime(old, c, *archiveCalm)
	l.Close()
	for _, p := range old.Nodes {
		p.Signal(syscall.SIGKILL)
	}
	for _, a := range archivers {
		if code := a.End(syscall.SIGTERM); code != 0 {
			t.Errorf("SIGTERM has ended an archiver with %d", code)
		}
		a.Must(old, "archive", "verify", a.Target)
		t.Logf("%s: %d moments were checked; %d kills of nodes", a.Flags[1], checkMoments(a, l), kills)
		if *archiveCalm > 0 {
			t.Logf("%s lacks the last %v", a.Flags[1], lastWrite.Sub(archivedTime(a)).Round(time.Millisecond))
		}
	}

	f := fleet.New(t, 1)
	f.Extra = []string{"--partitions", "4"}
	f.StartReady(0)
	archivers[1].Must(f, "restore", archivers[1].Target, "--at", "latest")
	l.sawRestored(f, archived, l.trace.Now())
	l.check()
	if again := placeOrder(t, f, "before the disaster"); again != once {
		t.Errorf("the same idempotency key again:\n%s\nwant\n%s", again, once)
	}
	before.goOn(t, f)
	archiverRefuses(archivers[0], f)
}

func pickByFlag[T any](flag time.Duration, without, with T) T {
	if flag == 0 {
		return without
	}
	return with
}

// killWithArchivers kills at least one node, and meanwhile the archivers in turn.
func killWithArchivers(f *fleet.Fleet, rng *rand.Rand, archivers []*fleet.Archiver) (kills int) {
	ctx, cancel := context.WithCancel(f.T.Context())
	var killing sync.WaitGroup
	defer killing.Wait()
	defer cancel()
	pauses := seed.New(rng.Uint64(), "archivers")
	killing.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			f.Pause(time.Second + seed.N(pauses, time.Second+*archiveFor/10))
			a := archivers[i%len(archivers)]
			if code := a.End(syscall.SIGKILL); code != -1 {
				f.T.Errorf("an archiver has ended by itself, with %d", code)
			}
			a.Start()
		}
	})
	for begun := time.Now(); kills == 0 || time.Since(begun) < *archiveFor; kills++ {
		f.Pause(4 * time.Second)
		killOne(f, rng)
	}
	return kills
}

// writeTime writes the time into a key for so long, and returns the last one that was acknowledged.
func writeTime(f *fleet.Fleet, c *client.Client, d time.Duration) (last time.Time) {
	for begun := time.Now(); time.Since(begun) < d; f.Pause(10 * time.Millisecond) {
		now := time.Now()
		if _, err := c.Put(f.T.Context(), "time", []byte(now.Format(time.RFC3339Nano))); err == nil {
			last = now
		}
	}
	return last
}

// archivedTime returns what writeTime had written at the latest moment.
func archivedTime(a *fleet.Archiver) time.Time {
	f := fleet.New(a.Fleet.T, 1)
	f.StartReady(0)
	defer f.Nodes[0].Kill()
	a.Must(f, "restore", a.Target, "--at", "latest", "--prefix", "time")
	c := f.Client()
	defer c.Close()
	item, err := c.Get(f.T.Context(), "time")
	archived, bad := time.Parse(time.RFC3339Nano, string(item.Value))
	if err := errors.Join(err, bad); err != nil {
		f.T.Fatal(err)
	}
	return archived
}

// checkMoments adds each moment to the histories. A file is no moment if a kill has broken the full backup before it.
func checkMoments(a *fleet.Archiver, l *load) (moments int) {
	t, file := a.Fleet.T, filepath.Join(a.Fleet.T.TempDir(), "moment.backup")
	for _, name := range a.Files() {
		number, _, _ := strings.Cut(filepath.Base(name), "-")
		out, err := a.Command(a.Fleet, "archive", "extract", a.Target, file, "--at", number, "--overwrite").CombinedOutput()
		if err != nil && strings.Contains(string(out), "full backup is not complete") {
			continue
		} else if err != nil {
			t.Fatalf("extract %s: %v\n%s", name, err, out)
		}
		l.sawBackup(file, 0, l.trace.Now())
		moments++
	}
	if moments < 2 {
		t.Errorf("%s has %d moments", a.Target, moments)
	}
	return moments
}

// commandsOfStep returns the arguments of each ringkv command in the examples of a page's numbered step.
func commandsOfStep(t *testing.T, page string, number int) (commands [][]string) {
	t.Helper()
	_, step, _ := strings.Cut(readFile(t, page), fmt.Sprintf("\n%d. **", number))
	step, _, _ = strings.Cut(step, fmt.Sprintf("\n%d. **", number+1))
	step, _, _ = strings.Cut(step, "\n## ")
	for line := range strings.Lines(strings.Join(blocks(step, "console"), "")) {
		if command, ok := strings.CutPrefix(line, "$ ringkv "); ok {
			commands = append(commands, strings.Fields(strings.TrimSuffix(command, " &\n")))
		}
	}
	if len(commands) == 0 {
		t.Fatalf("step %d of %s has no command", number, page)
	}
	return commands
}

// TestDisasterCommands runs the restores of docs/disaster.md and docs/restore-cluster.md on harder data than their rehearsals have, and
// with an old archiver that is started again.
func TestDisasterCommands(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	const wrongKeys, newCluster = "docs/disaster.md", "docs/restore-cluster.md"
	safe := t.TempDir()
	f, c := fleet.StartCluster(t, 1, "--partitions", "4")
	a := f.NewArchiver(filepath.Join(safe, "ringkv"), "", "--interval", "50ms")
	a.Start()
	a.AwaitMoment(c)
	put := func(key, value string, opts ...client.PutOption) {
		if _, err := c.Put(t.Context(), key, []byte(value), opts...); err != nil {
			t.Fatal(err)
		}
	}
	put("shop/hat", "red", client.TTL(time.Hour), client.ContentType("text/plain"), client.ContentEncoding("br"))
	put("shop/\xff", "")
	put("shop/till", "100")
	put("other", "old")
	good := a.AwaitMoment(c)
	a.Must(f, "delete", "--prefix", "shop/")
	put("shop/till", "0")
	put("shop/new", "since")
	put("other", "new")
	a.AwaitMoment(c)

	actual := map[string]string{"archive": a.Target, "archive-2": filepath.Join(safe, "ringkv-2"), `"$GOOD"`: good.Format(time.RFC3339Nano)}
	run := func(f *fleet.Fleet, page string, step int) {
		t.Helper()
		for _, args := range commandsOfStep(t, page, step) {
			for i := 1; i < len(args); i++ { // the first argument may be the command "archive"
				if value, ok := actual[args[i]]; ok {
					args[i] = value
				}
			}
			if slices.Contains(args, "run") {
				next := f.NewArchiver(args[2], "", append(args[3:], "--interval", "50ms")...)
				next.Start()
				f.Eventually("a new archive", func() bool { return !next.Last().IsZero() })
			} else {
				a.Must(f, args...)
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
	run(f, wrongKeys, 1)
	run(f, wrongKeys, 2)
	has(c, "other=new shop/hat=red shop/new=since shop/till=0 shop/\xff=")
	run(f, wrongKeys, 3)
	run(f, wrongKeys, 4)
	const mended = "other=new shop/hat=red shop/new=since shop/till=100 shop/\xff="
	has(c, mended)

	a.AwaitMoment(c)
	f.Nodes[0].Kill()
	second, c := fleet.StartCluster(t, 1, "--partitions", "2")
	says := func(texts ...string) {
		t.Helper()
		second.Eventually(fmt.Sprintf("status says %q", texts), func() bool {
			out := strings.Join(strings.Fields(a.Must(second, "status")), " ")
			return !slices.ContainsFunc(texts, func(text string) bool { return !strings.Contains(out, text) })
		})
	}
	says("archives: none")
	a.End(syscall.SIGTERM)
	if out, err := a.Command(second, "archive", "run", a.Target).CombinedOutput(); err == nil { // as its supervisor would
		t.Errorf("the old archive was continued: %s", out)
	}
	says("archives: default is", "keeps failing: the archiver has ended, because its target has the archive of another cluster")
	run(second, newCluster, 3)
	run(second, newCluster, 5)
	has(c, mended)
	says("The archive default@", a.Target, "If another target has replaced the archive")
	forget := regexp.MustCompile(`archive forget default@\w+`).FindString(a.Must(second, "status"))
	a.Must(second, strings.Fields(forget)...)
	says("archives: default is")
	second.Eventually("the warning ends", func() bool { return !strings.Contains(a.Must(second, "status", "--json"), "archive_failing") })
}

// TestArchiverRefusesOldDirectories puts the only data directory back to an old copy.
func TestArchiverRefusesOldDirectories(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	f, c := fleet.StartCluster(t, 1, "--partitions", "2")
	p, old := f.Nodes[0], filepath.Join(t.TempDir(), "old")
	a := f.NewArchiver(t.TempDir(), "", "--interval", "50ms")
	a.Start()
	a.AwaitMoment(c)
	if err := errors.Join(p.Stop(), exec.Command("cp", "-a", p.Dir, old).Run()); err != nil {
		t.Fatal(err)
	}
	f.StartReady(0)
	for range 100 {
		if _, err := c.Put(t.Context(), "key", nil); err != nil {
			t.Fatal(err)
		}
	}
	a.AwaitMoment(c)
	a.End(syscall.SIGKILL)
	other, _ := fleet.StartCluster(t, 1, "--partitions", "2")
	archiverRefuses(a, other)
	if status := a.Must(f, "archive", "status", a.Target); strings.Contains(status, "has ended") {
		t.Errorf("after a wrong --node: %s", status)
	}
	p.Kill()
	newer := p.Dir
	p.Dir = old
	f.StartReady(0)
	archiverRefuses(a, f)

	p.Kill()
	p.Dir = newer // no index is behind the archive, as after enough new writes
	f.StartReady(0)
	archiverRefuses(a, f)
}

// TestArchiveBytes holds the bytes of "Requests" in docs/archive-reference.md. Keys with a TTL and idempotency keys must be stored when
// they are written, and not again in every file.
func TestArchiveBytes(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	const valueSize, perWrite, perFile = 1000, 1000 + 150, 1 << 10
	f, c := fleet.StartCluster(t, 1, "--partitions", "4")
	random := rand.NewChaCha8([32]byte{})
	write := func(round, n int) {
		for i := range n {
			value := make([]byte, valueSize)
			random.Read(value)
			if _, err := c.Put(t.Context(), fmt.Sprint("key/", i), value, client.TTL(time.Hour), client.IdempotencyKey(fmt.Sprint(round, "/", i))); err != nil {
				t.Fatal(err)
			}
		}
	}
	dir := t.TempDir()
	a, seen := f.NewArchiver(dir, dir, "--interval", "50ms"), map[string]bool{}
	grows := func(what string, writes int) {
		a.AwaitMoment(c)
		files, bytes := 0, 0
		for _, name := range slices.DeleteFunc(a.Files(), func(name string) bool { return seen[name] }) {
			content, err := os.ReadFile(name)
			if err != nil {
				t.Fatal(err)
			}
			seen[name], files, bytes = true, files+1, bytes+len(content)
		}
		t.Logf("%s: %d bytes in %d files", what, bytes, files)
		if most := writes*perWrite + files*perFile; bytes < writes*valueSize || bytes > most {
			t.Errorf("%s: want %d to %d bytes", what, writes*valueSize, most)
		}
	}
	write(0, 200)
	a.Start()
	grows("a full backup of 200 keys", 200)
	write(1, 50)
	grows("50 writes", 50)
	grows("only the writes that mark a moment", 0)
}
