package systemtest

import (
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/s3test"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// startBothArchivers starts an archiver to a directory, and one to an encrypted archive in a bucket.
func startBothArchivers(f *fleet.Fleet, s3 *s3test.Server, interval string) []*fleet.Archiver {
	dir := f.T.TempDir()
	archivers := []*fleet.Archiver{
		f.NewArchiver(filepath.Join(dir, "archive"), filepath.Join(dir, "archive"), "--name", "directory"),
		f.NewArchiver(s3.URL("shop"), filepath.Join(s3.Dir, "shop"), "--name", "bucket"),
	}
	archivers[1].Key = []string{"--key-file", filepath.Join(dir, "key")}
	if err := os.WriteFile(archivers[1].Key[1], []byte(archiveKey), 0o600); err != nil {
		f.T.Fatal(err)
	}
	for _, a := range archivers {
		a.Flags = append(a.Flags, "--interval", interval, "--max-lag", "5s")
		a.Start()
	}
	return archivers
}

// manualShell returns a shell for commands from docs/history.md, with the archive of a in the place of the page's.
func manualShell(a *fleet.Archiver, dir, block string) *exec.Cmd {
	cmd := exec.Command("bash", "-c", strings.ReplaceAll(block, "archive-a", "'"+a.Target+"' "+strings.Join(a.Key, " ")))
	cmd.Dir = dir
	cmd.Env = append(a.Command(a.Fleet).Env, "PATH="+dir+":"+filepath.Dir(a.Binary)+":"+os.Getenv("PATH"))
	return cmd
}

const historyGuide = "docs/history.md"

// commandWith returns the first block of sh, or else the first command of a console block, that contains a text.
func commandWith(t testing.TB, page, text string) string {
	t.Helper()
	commands := blocks(page, "sh")
	for _, block := range blocks(page, "console") {
		for _, step := range strings.Split("\n"+block, "\n$ ")[1:] {
			command, _ := splitStep(step)
			commands = append(commands, command)
		}
	}
	i := slices.IndexFunc(commands, func(command string) bool { return strings.Contains(command, text) })
	if i < 0 {
		t.Fatalf("no command of the page contains %q", text)
	}
	return commands[i]
}

// TestHistoryAndUndo runs the commands of docs/history.md with awkward values, and also on an encrypted archive in a bucket.
func TestHistoryAndUndo(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	s3, guide := s3test.Start(t), readFile(t, historyGuide)
	history, follow := commandWith(t, guide, "config --initial"), commandWith(t, guide, "--follow")
	undo := commandWith(t, guide, "NUMBER=") + "\n" + commandWith(t, guide, "VERSION=") + "\n" + commandWith(t, guide, "--if-match")
	f, c := fleet.StartCluster(t, 1, "--partitions", "4")
	put := func(key, value string) {
		if _, err := c.Put(t.Context(), key, []byte(value)); err != nil {
			t.Fatal(err)
		}
	}
	for _, a := range startBothArchivers(f, s3, "50ms") {
		run := func(block string) string {
			out, err := manualShell(a, t.TempDir(), block).CombinedOutput()
			if err != nil {
				t.Fatalf("%s: %v\n%s", block, err, out)
			}
			return string(out)
		}
		for _, good := range []string{"{\"limit\":\x00\"ü\"}\r\n\n", "\xff\x00\n", ""} {
			put("config", good)
			put("config/old", "earlier")
			a.AwaitMoment(c)
			put("config", "bad")
			put("config/old", "later")
			a.AwaitMoment(c)

			rows := strings.Split(strings.TrimSpace(run(history)), "\n")
			earlier, last := strings.Fields(rows[len(rows)-2]), strings.Fields(rows[len(rows)-1])
			if earlier[3] != strconv.Quote(good) || last[3] != "bad" {
				t.Fatalf("the history of %q:\n%s", good, strings.Join(rows, "\n"))
			}
			want := describeKeys(f)
			run(undo)
			got := describeKeys(f)
			delete(want, keyPath("config"))
			delete(got, keyPath("config"))
			if item, err := c.Get(t.Context(), "config"); err != nil || string(item.Value) != good || !maps.Equal(got, want) {
				t.Errorf("after the undo: %q, want %q; %v; other keys %v, want %v", item.Value, good, err, got, want)
			}
		}
		put("acct/1", "90")
		a.AwaitMoment(c)
		var out, warnings testlog.Log
		follower := manualShell(a, t.TempDir(), "exec "+follow)
		follower.Stdout, follower.Stderr = &out, &warnings
		if err := follower.Start(); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { follower.Process.Kill() })
		f.Eventually("the first commit", func() bool { return strings.Contains(out.String(), `"commit"`) })
		a.Fleet.Ringkv("delete", "acct/1")
		f.Eventually("the deletion", func() bool { return strings.Contains(out.String(), `"delete"`) })
		follower.Process.Signal(syscall.SIGTERM)
		const page = `{"event":"reset"} {"event":"put","key":"acct/1","value":"90","version":12} {"event":"commit",…}
			{"event":"delete","key":"acct/1"} {"event":"commit",…}`
		if err := follower.Wait(); err != nil || !sameOutput(page, out.String()) {
			t.Errorf("%s: %v\n%s%s", follow, err, &out, &warnings)
		}
		// On a busy machine a snapshot is slow. The nodes then pause, and the follower rightly warns.
		for line := range strings.Lines(warnings.String()) {
			if !strings.Contains(line, "warning: no new restore point for") {
				t.Errorf("%s: %s", follow, line)
			}
		}
	}
}

// TestChangesOfReleasedArchives compares a copy with the states that each release has recorded for its archives.
func TestChangesOfReleasedArchives(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	packed, err := filepath.Glob(filepath.Join(releasedDir, "*", "archives", "*.tar.gz"))
	if err != nil || len(packed) == 0 {
		t.Fatalf("no archives in %s: %v", releasedDir, err)
	}
	for _, file := range packed {
		release, name := filepath.Dir(filepath.Dir(file)), strings.TrimSuffix(filepath.Base(file), ".tar.gz")
		f := fleet.New(t, 1)
		a, states := releasedArchiver(f, name), readRecord(t, filepath.Join(release, "stopped.json")).Archives[name]
		unpack(t, file, a.Dir)
		since := states[0].At.Format(time.RFC3339Nano)
		for _, s := range states {
			got := map[string]string{}
			lines := a.Must(f, "archive", "changes", a.Target, "--initial", "--since", since, "--until", s.At.Format(time.RFC3339Nano))
			for line := range strings.Lines(lines) {
				var e struct{ Event string }
				var item api.Item
				if err := json.Unmarshal([]byte(line), &e); err != nil {
					t.Fatalf("%s: %v: %s", file, err, line)
				}
				if err := json.Unmarshal([]byte(line), &item); err != nil && (e.Event == "put" || e.Event == "delete") {
					t.Fatalf("%s: %v: %s", file, err, line)
				}
				if delete(got, keyPath(string(item.Key))); e.Event == "put" {
					got[keyPath(string(item.Key))] = fmt.Sprintf("%.4x,", sha256.Sum256([]byte(recordedBody(item.Value))))
				}
			}
			// A state also records the definitions of indexes, which are no changes of keys.
			maps.DeleteFunc(s.Keys, func(path, _ string) bool { return strings.HasPrefix(path, api.PathIndexes) })
			if !maps.EqualFunc(s.Keys, got, strings.HasPrefix) {
				t.Errorf("%s at %v:\n%q\nwant\n%q", file, s.At, got, s.Keys)
			}
		}
		rows := strings.Fields(a.Must(f, "archive", "history", a.Target, "archived/updated", "--initial", "--since", since))
		if len(rows) != 12 || rows[7] != "old" || rows[11] != "new" {
			t.Errorf("%s: the history is %q", file, rows)
		}
	}
}

const (
	copiedAccounts = 20
	copiedTotal    = 1000
)

// auditSchema records the total in each transaction of the recipe, whose last statement stores the cursor.
const auditSchema = `
CREATE TABLE audit (number, total);
CREATE TRIGGER audit AFTER INSERT ON position BEGIN INSERT INTO audit SELECT new.number, sum(value) FROM keys; END;`

// slowRingkv stands in for ringkv. It logs the lines that it has passed on, up to the time of a commit. Unless the file "fast" exists, it
// delays each line, so that kills fall within restore points.
const slowRingkv = `#!/bin/bash
'%s' "$@" | while IFS= read -r line; do printf '%%s\n' "$line"; printf '%%s\n' "${line:0:51}" >> passed; [ -e fast ] || sleep 0.005; done
`

// sqliteCopy is the recipe that keeps a copy of one archive.
type sqliteCopy struct {
	*fleet.Archiver
	dir, command  string
	cmd           *exec.Cmd
	log           testlog.Log
	kills, within int // within a restore point
}

func newSQLiteCopy(t *testing.T, a *fleet.Archiver) *sqliteCopy {
	recipe, err := filepath.Abs(checkout + "/recipes/sqlite")
	command := commandWith(t, readFile(t, historyGuide), "sqlite_copy.py")
	s := &sqliteCopy{Archiver: a, dir: t.TempDir(), command: "exec " + strings.Replace(command, "recipes/sqlite", "'"+recipe+"'", 1)}
	if err == nil {
		err = os.WriteFile(filepath.Join(s.dir, "ringkv"), fmt.Appendf(nil, slowRingkv, a.Binary), 0o700)
	}
	if err != nil {
		t.Fatal(err)
	}
	s.python(fmt.Sprintf("sys.path.append(%q)\nimport sqlite_copy\ndb.executescript(sqlite_copy.SCHEMA + %q)", recipe, auditSchema))
	t.Cleanup(func() {
		if s.kill(); t.Failed() {
			t.Logf("log of the recipe for %s:\n%s", a.Target, &s.log)
		}
	})
	return s
}

func (s *sqliteCopy) python(program string) string {
	cmd := exec.Command("python3", "-B", "-S", "-c", "import sqlite3, sys\ndb = sqlite3.connect('copy.db', timeout=60)\n"+program)
	cmd.Dir = s.dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		s.Fleet.T.Errorf("%s: %v\n%s", program, err, out)
	}
	return strings.TrimSpace(string(out))
}

func (s *sqliteCopy) query(sql string) string {
	return s.python(fmt.Sprintf("for row in db.execute(%q): print(*row)", sql))
}

func (s *sqliteCopy) start() {
	s.cmd = manualShell(s.Archiver, s.dir, s.command)
	s.cmd.Stdout, s.cmd.Stderr, s.cmd.SysProcAttr = &s.log, &s.log, &syscall.SysProcAttr{Setpgid: true}
	if err := s.cmd.Start(); err != nil {
		s.Fleet.T.Error(err)
		s.cmd = nil
	}
}

// kill kills the recipe with its children.
func (s *sqliteCopy) kill() {
	if s.cmd == nil {
		return
	}
	syscall.Kill(-s.cmd.Process.Pid, syscall.SIGKILL)
	if s.cmd.Wait(); s.cmd.ProcessState.ExitCode() != -1 {
		s.Fleet.T.Errorf("the recipe has ended by itself: %v", s.cmd.ProcessState)
	}
	s.cmd = nil
}

// isWithin reports whether the recipe has got lines since its start, and the last of them is no commit.
func (s *sqliteCopy) isWithin() bool {
	passed, _ := os.ReadFile(filepath.Join(s.dir, "passed"))
	lines := bytes.Fields(passed)
	return len(lines) > 0 && !bytes.Contains(lines[len(lines)-1], []byte("commit"))
}

// catchUp passes lines without delay until the recipe has got a restore point from after this call, or ctx ends.
func (s *sqliteCopy) catchUp(ctx context.Context) {
	const commit = `{"event":"commit","time":"`
	now, fast := commit+time.Now().UTC().Format("2006-01-02T15:04:05.000Z"), filepath.Join(s.dir, "fast")
	if err := os.WriteFile(fast, nil, 0o600); err != nil {
		s.Fleet.T.Error(err)
	}
	defer os.Remove(fast)
	isCurrent := func(line string) bool { return strings.HasPrefix(line, commit) && line >= now }
	for ; ctx.Err() == nil; s.Fleet.Pause(100 * time.Millisecond) {
		if passed, _ := os.ReadFile(filepath.Join(s.dir, "passed")); slices.ContainsFunc(strings.Fields(string(passed)), isCurrent) {
			return
		}
	}
}

// killOften kills the recipe at random times until ctx ends. Every second kill waits for a line within a restore point. Every third run
// catches up first, because on a busy machine the others may end before their first commit.
func (s *sqliteCopy) killOften(ctx context.Context, pause func() time.Duration) {
	for ; ctx.Err() == nil; s.kills++ {
		os.Remove(filepath.Join(s.dir, "passed"))
		s.start()
		if s.kills%3 == 2 {
			s.catchUp(ctx)
		}
		s.Fleet.Pause(pause())
		for s.kills%2 == 1 && !s.isWithin() && ctx.Err() == nil {
			s.Fleet.Pause(20 * time.Millisecond)
		}
		if s.kill(); s.isWithin() {
			s.within++
		}
		if total := s.query("SELECT sum(value) FROM keys, position"); total != fmt.Sprint(copiedTotal) && total != "None" {
			s.Fleet.T.Errorf("the total after a kill is %s", total)
		}
	}
}

// transfer moves money between accounts until ctx ends. It also moves it into holds and back, so that keys appear and disappear.
func transfer(ctx context.Context, f *fleet.Fleet, c *client.Client, pick func(n int) int) {
	account := func() string { return fmt.Sprint("acct/", pick(copiedAccounts)) }
	for ; ctx.Err() == nil; f.Pause(20 * time.Millisecond) {
		from, to, hold, amount := account(), account(), fmt.Sprint("acct/hold/", pick(copiedAccounts)), int64(1+pick(50))
		for _, txn := range []*client.Txn{
			client.NewTxn().Add(from, -amount).Add(to, amount),
			client.NewTxn().IfAbsent(hold).Add(from, -7).Put(hold, []byte("7")).ElseDelete(hold).ElseAdd(from, 7),
		} {
			c.Transact(ctx, txn) // the total holds whatever the outcome
		}
	}
}

// TestSQLiteCopy runs the recipe on an archive in a directory and on an encrypted one in a bucket, beside transfers. A node joins while
// the archivers are stopped, a node is killed, and the recipes are killed all the time. The total must be right at each commit.
func TestSQLiteCopy(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InBothShapes(t, testSQLiteCopy)
}

func testSQLiteCopy(t *testing.T) {
	s3, rng, f := s3test.Start(t), seed.Rand(t), fleet.New(t, 4)
	f.Extra = []string{"--partitions", "8"}
	for i := range 3 {
		f.StartReady(i)
	}
	c := f.Client()
	defer c.Close()
	f.Settled(c, 3)
	if _, err := c.Put(t.Context(), "acct/0", []byte(fmt.Sprint(copiedTotal))); err != nil {
		t.Fatal(err)
	}
	archivers := startBothArchivers(f, s3, "300ms")
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	amounts := seed.New(rng.Uint64(), "transfers")
	running.Go(func() { transfer(ctx, f, c, amounts.IntN) })
	var copies []*sqliteCopy
	for _, a := range archivers {
		a.AwaitMoment(c)
		s, pauses := newSQLiteCopy(t, a), seed.New(rng.Uint64(), "kills")
		copies = append(copies, s)
		running.Go(func() {
			s.killOften(ctx, func() time.Duration { return time.Second/2 + seed.N(pauses, 3*time.Second) })
		})
	}
	progress := func() {
		for _, s := range copies {
			at := s.AwaitMoment(c).Format("2006-01-02T15:04:05.000Z")
			f.Eventually("the copy advances", func() bool { return s.query("SELECT count(*) FROM position WHERE time >= '"+at+"'") == "1" })
		}
	}

	progress()
	for _, a := range archivers {
		a.End(syscall.SIGKILL)
	}
	f.StartReady(3)
	f.Eventually("no node has more than its share of the replicas", func() bool { // the leaders need not be even
		cl, err := c.Cluster(t.Context())
		share := (3*cl.Partitions + 3) / 4
		return err == nil && len(cl.Nodes) == 4 && !slices.ContainsFunc(cl.Nodes, func(n api.Node) bool { return n.Replicas > share })
	})
	for _, a := range archivers {
		a.Start()
	}
	progress()
	killOne(f, rng)
	progress()
	stop()
	running.Wait()

	for _, s := range copies {
		s.start()
	}
	progress()
	var want []string
	for item, err := range c.List(t.Context(), client.ListOptions{Prefix: "acct/"}) {
		if err != nil {
			t.Fatal(err)
		}
		want = append(want, fmt.Sprintf("%s %s %d", item.Key, item.Value, item.Version))
	}
	for _, s := range copies {
		if got := strings.Split(s.query("SELECT key, value, version FROM keys ORDER BY key"), "\n"); !slices.Equal(got, want) {
			t.Errorf("the copy has\n%q, and the cluster\n%q", got, want)
		}
		if totals := s.query("SELECT DISTINCT total FROM audit"); totals != fmt.Sprint(copiedTotal) || s.within == 0 {
			t.Errorf("the totals at the commits are %q; %d kills within a restore point", totals, s.within)
		}
		t.Logf("%s: %s commits, %d kills, %d of them within a restore point", s.Flags[1], s.query("SELECT count(*) FROM audit"), s.kills, s.within)
	}
}

// TestSQLiteCopyOfOddLines runs the recipe with a script in the place of ringkv.
func TestSQLiteCopyOfOddLines(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	s := newSQLiteCopy(t, fleet.New(t, 1).NewArchiver("archive", ""))
	run := func(script string, code int, keys string) string {
		t.Helper()
		if err := os.WriteFile(filepath.Join(s.dir, "ringkv"), []byte("#!/bin/sh\necho \"$@\" >&2\n"+script), 0o700); err != nil {
			t.Fatal(err)
		}
		cmd := manualShell(s.Archiver, s.dir, s.command)
		out, _ := cmd.CombinedOutput()
		if got := s.query("SELECT key, value, cursor FROM keys, position"); cmd.ProcessState.ExitCode() != code || got != keys {
			t.Errorf("%s\n%v, and the copy has %q, want %d and %q\n%s", script, cmd.ProcessState, got, code, keys, out)
		}
		return string(out)
	}
	const (
		put    = `echo '{"event":"put","key":"a","value":"1","version":1}'; `
		binary = `echo '{"event":"put","key_b64":"/w==","value_b64":"/g==","version":2}'; `
		reset  = `echo '{"event":"reset"}'; `
	)
	commit := func(cursor string) string {
		return `echo '{"event":"commit","time":"","number":1,"cursor":"` + cursor + `"}'; `
	}
	run(reset+put+commit("A")+binary+`printf '{"event":"commit"'; exit 1`, 1, "a 1 A")
	if out := run(reset+binary+commit("B")+reset, 0, `b'\xff' b'\xfe' B`); !strings.Contains(out, "--after A") {
		t.Errorf("the second run does not continue: %s", out)
	}
	run(put+`echo '{"event":"delete","key_b64":"/w=="}'; `+commit("C"), 0, "a 1 C")
	if out := run("exit 2", 2, "a 1 C"); !strings.Contains(out, "delete copy.db") {
		t.Errorf("with a cursor of another cluster: %s", out)
	}
	const secondWriter = `python3 -c 'import sqlite3; sqlite3.connect("copy.db", isolation_level=None).execute("UPDATE position SET cursor = 7")'; `
	if out := run(secondWriter+reset+commit("D"), 1, "a 1 7"); !strings.Contains(out, "another process") {
		t.Errorf("beside a second writer: %s", out)
	}
}
