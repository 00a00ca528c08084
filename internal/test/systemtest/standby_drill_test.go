package systemtest

import (
	"bytes"
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/s3test"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
	"github.com/ringkv/ringkv/storage/command"
)

// TestStandbyDrill follows an encrypted archive in a bucket, while clients transfer money, and the follower and the standby's nodes are
// killed. Then the source is lost. The promoted standby must fit the histories of the clients.
func TestStandbyDrill(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testStandbyDrill, fleet.Secured, fleet.Today)
}

func testStandbyDrill(t *testing.T) {
	s3 := s3test.Start(t)
	old, f := fleet.New(t, 3), fleet.New(t, 3)
	old.Extra, f.Extra = []string{"--partitions", "8"}, []string{"--partitions", "16"}
	old.StartReady(0, 1, 2)
	f.StartAll()
	c := old.Client()
	defer c.Close()
	l := startLoad(old, workload.Config{
		Parts: workload.Bank | workload.Lists | workload.Receipts | workload.Journals, Clients: 2, Pause: briskPause, Accounts: usualAccounts,
	})
	a := old.NewArchiver(s3.URL("shop"), filepath.Join(s3.Dir, "shop"), "--interval", "500ms")
	a.Key = []string{"--key-file", filepath.Join(t.TempDir(), "key")}
	if err := os.WriteFile(a.Key[1], []byte(archiveKey), 0o600); err != nil {
		t.Fatal(err)
	}
	a.Start()
	a.AwaitMoment(c)
	follower := a.NewFollower(f)
	follower.Start()
	awaitStandby(f, a.AwaitMoment(c))
	once, before := placeOrder(t, old, "before the disaster"), useEverything(t, old) // only the steps have these

	killOne(f, l.faults)
	if code := follower.End(syscall.SIGKILL); code != -1 {
		t.Errorf("the follower has ended by itself, with %d", code)
	}
	follower.Start()
	l.require(l.enough)
	archived := l.trace.Now() // the standby must have all that was acknowledged until now
	awaitStandby(f, a.AwaitMoment(c))
	for _, p := range old.Nodes {
		p.Signal(syscall.SIGKILL)
	}
	l.Close()

	t.Log(a.Must(f, "standby", "promote", a.Target, "--yes"))
	l.sawRestored(f, archived, l.trace.Now())
	l.check()
	if again := placeOrder(t, f, "before the disaster"); again != once {
		t.Errorf("the same idempotency key again:\n%s\nwant\n%s", again, once)
	}
	before.goOn(t, f)
	wantFollowerExit(follower, 0, "was promoted")
}

// awaitStandby waits until a standby has the restore point of a time, or a later one.
func awaitStandby(f *fleet.Fleet, at time.Time) {
	f.T.Helper()
	c := f.Client()
	defer c.Close()
	f.Eventually("the standby is up to date", func() bool {
		s, err := c.StandbyProgress(f.T.Context())
		return err == nil && s.Applied != nil && !s.Applied.Time.Before(at)
	})
}

func wantFollowerExit(follower *fleet.Archiver, want int, text string) {
	t := follower.Fleet.T
	t.Helper()
	select {
	case <-follower.Ended:
	case <-time.After(fleet.Patience):
	}
	if code := follower.End(syscall.SIGKILL); code != want || !strings.Contains(fleet.Tail(follower.Log.String(), 4), text) {
		t.Errorf("the follower has ended with %d, want %d and %q:\n%s", code, want, text, fleet.Tail(follower.Log.String(), 4))
	}
}

// TestStandbyCommands shows the exit codes and the advice of the commands, up to a switchover.
func TestStandbyCommands(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	source, c := fleet.StartCluster(t, 1, "--partitions", "2")
	other, otherClient := fleet.StartCluster(t, 1, "--partitions", "2")
	f, standby := fleet.StartCluster(t, 1, "--partitions", "4")
	dir := t.TempDir()
	a, foreign := source.NewArchiver(dir, dir, "--interval", "100ms", "--max-lag", "10s"), other.NewArchiver(t.TempDir(), "", "--interval", "100ms")
	a.Start()
	foreign.Start()
	foreign.AwaitMoment(otherClient)
	a.AwaitMoment(c)
	expect := func(f *fleet.Fleet, input string, want int, text string, args ...string) {
		t.Helper()
		cmd := a.Command(f, args...)
		cmd.Stdin = strings.NewReader(input)
		out, _ := cmd.CombinedOutput()
		t.Logf("ringkv %s\n%s", strings.Join(args, " "), out)
		if code := cmd.ProcessState.ExitCode(); code != want || !strings.Contains(string(out), text) {
			t.Errorf("exit code %d, want %d and %q", code, want, text)
		}
	}
	expect(f, "", 1, "there is no archive", "standby", "run", t.TempDir())
	expect(f, "", 2, "--max-lag", "standby", "run", dir, "--max-lag", "0s")
	from := "--from=" + source.Nodes[0].HTTP
	expect(f, "", 2, "give --from the nodes of the source", "switchover", dir)
	expect(f, "", 1, "not a standby", "switchover", dir, from)
	expect(source, "", 1, "name the same cluster", "switchover", dir, from)
	expect(f, "", 1, "not a standby", "standby", "promote", dir, "--yes")
	expect(source, "", 1, "it is the source", "standby", "run", dir)
	expect(other, "", 1, "without keys", "standby", "run", dir)

	follower := a.NewFollower(f)
	follower.Start()
	awaitStandby(f, a.AwaitMoment(c))
	if code := follower.End(syscall.SIGTERM); code != 0 {
		t.Errorf("SIGTERM has ended the follower with %d", code)
	}
	expect(f, "", 1, "standby", "restore", dir, "--at", "latest")
	expect(f, "", 1, "another cluster", "standby", "run", foreign.Target)
	expect(f, "", 1, "another cluster", "standby", "promote", foreign.Target, "--yes", "--force")
	expect(f, "", 1, "nothing was promoted", "standby", "promote", dir)
	expect(f, "no\n", 1, "Are all clients of the source stopped?", "standby", "promote", dir)
	expect(f, "", 0, "can be promoted", "standby", "promote", dir, "--dry-run")
	expect(f, "", 1, "but --from names cluster", "switchover", dir, "--from", other.Nodes[0].HTTP)
	expect(f, "", 2, "has promoted nothing", "switchover", dir, from, "--requested-at", time.Now().Add(-time.Hour).Format(time.RFC3339))
	expect(f, "", 2, "--requested-at", "standby", "promote", dir, "--yes", "--requested-at", "soon")
	for _, distance := range []time.Duration{-11 * time.Minute, time.Hour} {
		expect(f, "", 2, "has promoted nothing", "standby", "promote", dir, "--yes", "--requested-at", time.Now().Add(distance).Format(time.RFC3339))
	}

	addStrayKey(t, standby)
	expect(f, "", 4, "--force", "standby", "promote", dir, "--yes")
	follower.Start()
	f.Eventually("a warning", func() bool { return strings.Contains(a.Must(f, "status", "--json"), "standby_failing") })
	follower.End(syscall.SIGTERM)

	a.End(syscall.SIGTERM)
	if err := os.RemoveAll(dir); err != nil {
		t.Fatal(err)
	}
	a.Start()
	a.AwaitMoment(c)
	expect(f, "", 4, "restore --undo", "standby", "run", dir)
	expect(f, "", 4, "--force", "standby", "promote", dir, "--yes")
	expect(f, "", 0, "--force waives the rest of the archive", "standby", "promote", dir, "--dry-run", "--force")
	expect(f, "", 2, "give either TARGET", "standby", "promote", "--yes")
	expect(f, "", 2, "give either TARGET", "standby", "promote", dir, "--without-archive", "--yes")
	expect(f, "", 0, "access tokens are lost", "standby", "promote", "--without-archive", "--dry-run")
	expect(f, "no\n", 1, "but the source had", "standby", "promote", "--without-archive")
	expect(f, "", 1, "this cluster is a standby", "suspend")
	expect(f, "", 1, "this cluster is a standby", "backup", "-")
	expect(f, "", 1, "the nodes of the source", "suspend", "--undo", "--yes")
	expect(f, "", 2, "the only copy", "restore", "--undo")
	expect(source, "", 0, "", "restore", "--undo")
	if _, err := standby.Get(t.Context(), "tick"); !errors.Is(err, api.ErrRestoring) {
		t.Errorf("after all refusals, a get: %v", err)
	}
	expect(f, "", 0, "", "restore", "--undo", "--yes")
	follower.Start()
	awaitStandby(f, a.AwaitMoment(c))

	a.Must(source, "suspend")
	expect(source, "", 0, "", "suspend", "--undo", "--yes")
	if _, err := c.Put(t.Context(), "last", []byte("write")); err != nil {
		t.Fatal(err)
	}
	expect(f, "", 0, "promoted with 2 keys", "switchover", dir, from)
	expect(f, "", 0, "write", "get", "last")
	expect(f, "", 0, "already promoted", "switchover", dir, from)
	expect(other, "", 1, "Only one standby may take over", "switchover", dir, from)
	expect(source, "", 2, "both clusters will take writes", "suspend", "--undo")
	expect(source, "", 1, "has taken over in a switchover", "suspend", "--undo", "--yes")
	expect(source, "", 2, "only for --undo", "suspend", "--force")
	expect(source, "", 1, "suspended", "get", "last", "--timeout", "1s")
	expect(source, "", 0, "", "suspend", "--undo", "--force")
	expect(source, "", 0, "write", "get", "last")
	wantFollowerExit(follower, 0, "was promoted")
	expect(f, "", 0, "already promoted", "standby", "promote", dir)
	expect(f, "", 0, `"promoted":true`, "standby", "promote", dir, "--json")
	expect(f, "", 0, "was promoted", "standby", "run", dir)
	expect(f, "", 1, "another cluster", "standby", "run", foreign.Target)
}

// addStrayKey gives a standby a key that its source lacks. It takes two steps, of which the second returns to the same restore point.
func addStrayKey(t *testing.T, c *client.Client) {
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	s, err := c.StandbyProgress(t.Context())
	must(err)
	zstd, err := backupfile.NewCompressor()
	must(err)
	var body bytes.Buffer
	w, err := backupfile.NewChangesWriter(&body, backupfile.Header{ID: 1})
	must(err)
	stray := command.AppendRestoredItem(nil, &command.RestoredItem{Key: []byte("stray"), Version: 1})
	must(errors.Join(w.Write(&backupfile.Records{Keys: 1, Compressed: zstd.Compress(stray)}), w.Close(1, nil)))
	detour := api.StandbyPoint{Cursor: "detour", Time: s.Applied.Time}
	for _, step := range []api.StandbyStep{{From: s.Applied.Cursor, To: detour}, {From: detour.Cursor, To: *s.Applied}} {
		_, err := c.LoadStandby(t.Context(), step, bytes.NewReader(body.Bytes()))
		must(err)
	}
}

// TestStandbyOfReleasedArchives fails over from sources that run released builds.
func TestStandbyOfReleasedArchives(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	packed, err := filepath.Glob(filepath.Join(releasedDir, "*", "archives", "*.tar.gz"))
	if err != nil || len(packed) == 0 {
		t.Fatalf("no archives in %s: %v", releasedDir, err)
	}
	for _, file := range packed {
		release, name := filepath.Dir(filepath.Dir(file)), strings.TrimSuffix(filepath.Base(file), ".tar.gz")
		t.Run(filepath.Base(release)+"/"+name, func(t *testing.T) {
			f, _ := fleet.StartCluster(t, 1, "--partitions", "2")
			a := releasedArchiver(f, name)
			unpack(t, file, a.Dir)
			held := t.TempDir() // so that the files of changes become steps
			changes, _ := filepath.Glob(filepath.Join(a.Dir, "*", "*.changes"))
			move := func(from, to string) {
				if err := os.Rename(from, to); err != nil {
					t.Fatal(err)
				}
			}
			for _, path := range changes {
				move(path, filepath.Join(held, filepath.Base(path)))
			}
			follower := a.NewFollower(f)
			follower.Start()
			awaitStandby(f, time.Time{})
			follower.End(syscall.SIGTERM)
			for _, path := range changes {
				move(filepath.Join(held, filepath.Base(path)), path)
			}
			a.Must(f, "standby", "promote", a.Target, "--yes")
			states := readRecord(t, filepath.Join(release, "stopped.json")).Archives[name]
			if got, want := describeKeys(f), states[len(states)-1].Keys; !maps.Equal(got, want) {
				t.Errorf("the promoted standby has\n%q\nwant\n%q", got, want)
			}
		})
	}
}
