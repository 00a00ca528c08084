package systemtest

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// TestSalvageDrill kills all nodes while clients transfer money, and loses all directories but one. That one is salvaged and restored
// into a new cluster. docs/contributing.md describes the drill.
func TestSalvageDrill(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testSalvageDrill, fleet.Today, fleet.Secured)
}

func testSalvageDrill(t *testing.T) {
	old := fleet.New(t, 3)
	for i := range 3 {
		old.Start(i)
	}
	old.Ready(0, 1, 2)
	c := old.Client()
	old.Settled(c, 3) // each node has a replica of each partition
	c.Close()
	once := placeOrder(t, old, "before the disaster")
	before := useEverything(t, old)
	l := startLoad(old, workload.Config{Parts: workload.Bank | workload.Journals, Clients: 8, Accounts: manyAccounts})
	for range 5 { // 50 audits come with several hundred transfers. On a busy machine they may take longer than one wait
		l.require(l.Progress(workload.Bank|workload.Journals, 10))
	}
	var kills sync.WaitGroup
	for _, p := range old.Nodes {
		kills.Go(p.Kill)
	}
	kills.Wait()
	l.Close()

	left := old.Nodes[l.faults.IntN(3)]
	was := hashOf(t, left.Dir)
	file := filepath.Join(t.TempDir(), "ringkv.backup")
	salvage := exec.Command(fleet.Binary(t), "salvage", left.Dir, "-o", file)
	out, err := salvage.CombinedOutput()
	wantCode := 0
	if regexp.MustCompile(`is partially applied|was left out|Answers for`).Match(out) { // the kills may have hit a commit
		wantCode = 4
	}
	if salvage.ProcessState.ExitCode() != wantCode {
		t.Fatalf("salvage: %v\n%s", err, out)
	}
	t.Logf("%s", out)
	if hashOf(t, left.Dir) != was {
		t.Errorf("salvage has changed the directory")
	}
	if !strings.Contains(string(out), "is partially applied") {
		l.sawBackup(file, 0, l.trace.Now()) // one directory may lack the newest transfers
	}

	f := fleet.New(t, 1)
	f.Start(0)
	f.Ready(0)
	if out, err := runAgainst(f, "restore", file); err != nil {
		t.Fatalf("restore: %v\n%s", err, out)
	}
	if again := placeOrder(t, f, "before the disaster"); again != once {
		t.Errorf("the same idempotency key again:\n%s\nwant\n%s", again, once)
	}
	before.goOn(t, f)
}

// hashOf returns a hash of all files of a directory.
func hashOf(t *testing.T, dir string) string {
	t.Helper()
	sum := sha256.New()
	err := fs.WalkDir(os.DirFS(dir), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		info, err := d.Info()
		if err != nil {
			return err
		}
		fmt.Fprintf(sum, "%s %v %v\n", name, info.Mode(), info.ModTime())
		if d.IsDir() {
			return nil
		}
		b, err := os.ReadFile(filepath.Join(dir, name))
		sum.Write(bytes.TrimRight(b, "\x00"))
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	return fmt.Sprintf("%x", sum.Sum(nil))
}

// TestStoppedDirectories shows what salvage and check say about the directories of released builds, and about wrong ones.
func TestStoppedDirectories(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	dir := t.TempDir()
	at := func(name string) string { return filepath.Join(dir, name) }
	archives, err := filepath.Glob(filepath.Join(releasedDir, "*", "*.tar.gz"))
	if err != nil || len(archives) < 2 {
		t.Fatalf("released data: %v, %v", archives, err)
	}
	for i, archive := range archives {
		unpack(t, archive, at(fmt.Sprint("released", i)))
	}
	for name, change := range map[string]func(dir string) error{
		"bad-log":    func(dir string) error { return flip(filepath.Join(dir, "log", "0000000001.seg"), 20000, 20001) },
		"log-bit":    func(dir string) error { return flip(filepath.Join(dir, "log", "0000000001.seg"), 20000) },
		"bad-state":  func(dir string) error { return flip(filepath.Join(dir, "data", "STATE"), 10) },
		"bad-table":  func(dir string) error { return flip(filepath.Join(dir, "data", "000002.sst"), 20000) },
		"zero-log":   func(dir string) error { return rot.Sector.File(filepath.Join(dir, "log", "0000000001.seg"), 20000) },
		"zero-state": func(dir string) error { return rot.Sector.File(filepath.Join(dir, "data", "STATE"), 10) },
		"zero-table": func(dir string) error { return rot.Sector.File(filepath.Join(dir, "data", "000002.sst"), 20000) },
		"no-name":    func(dir string) error { return os.Remove(filepath.Join(dir, "node.json")) },
	} {
		unpack(t, filepath.Join(releasedDir, release.First, "stopped.tar.gz"), at(name)) // it has a table
		if err := change(at(name)); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.Mkdir(at("empty"), 0o700); err != nil {
		t.Fatal(err)
	}
	running, _ := fleet.StartCluster(t, 1)
	type run struct {
		args string
		code int
		want string
	}
	var released []run
	for i, archive := range archives {
		if filepath.Base(archive) == "damaged.tar.gz" {
			released = append(released, run{fmt.Sprintf("salvage released%d -o a", i), 4, `may be missing or outdated: "value/lost"`},
				run{fmt.Sprintf("check released%d", i), 1, "partition 0: a damaged table"})
			continue
		}
		released = append(released, run{fmt.Sprintf("salvage released%d -o a", i), 0, "Nothing is missing."},
			run{fmt.Sprintf("check released%d", i), 0, "no damage in 4 partitions"})
	}
	for _, c := range append(released, []run{
		{"salvage released0 released1 -o a", 1, "salvage each cluster by itself"},
		{"salvage released0 released0 -o a", 1, "are both of node n1: leave out"},
		{"salvage released0/data -o a", 1, "name the directory that serve got as --data-dir"},
		{"salvage released0 empty -o a", 1, "is empty"},
		{"salvage none -o a", 1, "no such file"},
		{"salvage " + running.Nodes[0].Dir + " -o a", 1, "stop it first"},
		{"salvage bad-log -o a", 4, "The newest writes of n1"},
		{"salvage no-name -o a", 0, "Nothing is missing."},
		{"salvage bad-table -o a", 0, "000002.sst is damaged at offset"},
		{"salvage log-bit -o a", 0, "Nothing is missing."},
		{"salvage bad-state -o a", 0, "Nothing is missing."},
		{"salvage zero-log -o a", 4, "The newest writes of n1"},
		{"salvage zero-state -o a", 0, "Nothing is missing."},
		{"salvage zero-table -o a", 4, "000002.sst is damaged at offset"},
		{"check zero-log", 1, "0000000001.seg is damaged"},
		{"check zero-state", 1, "STATE is damaged"},
		{"check zero-table", 1, "000002.sst is damaged at offset"},
		{"check bad-log", 1, "move the directory away and start the"},
		{"check log-bit", 1, "0000000001.seg is damaged"},
		{"check bad-state", 1, "STATE is damaged"},
		{"check bad-table", 1, "000002.sst is damaged at offset"},
		{"check no-name", 1, "node.json is damaged"},
		{"check " + running.Nodes[0].Dir, 1, "stop it first"},
	}...) {
		_ = os.Remove(at("a")) // of the last salvage
		cmd := exec.Command(fleet.Binary(t), strings.Fields(c.args)...)
		cmd.Dir = dir
		out, _ := cmd.CombinedOutput()
		if code := cmd.ProcessState.ExitCode(); code != c.code || !strings.Contains(string(out), c.want) {
			t.Errorf("ringkv %s: exit code %d, want %d and %q\n%s", c.args, code, c.code, c.want, out)
		}
	}
}

// flip changes a bit of some bytes of a file.
func flip(name string, offsets ...int) error {
	b, err := os.ReadFile(name)
	if err != nil {
		return err
	}
	for _, at := range offsets {
		b[at] ^= 1
	}
	return os.WriteFile(name, b, 0o600)
}
