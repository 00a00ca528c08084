package systemtest

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// statements drives journals and the command on a cluster of one node.
type statements struct {
	*testing.T
	f    *fleet.Fleet
	c    *client.Client
	file string // of the backup
}

func newStatements(t *testing.T, f *fleet.Fleet, c *client.Client) *statements {
	return &statements{T: t, f: f, c: c, file: filepath.Join(t.TempDir(), "ringkv.backup")}
}

func (s *statements) must(_ any, err error) {
	s.Helper()
	if err != nil {
		s.Fatal(err)
	}
}

// pay appends the numbers from first to last.
func (s *statements) pay(key string, first, last int, options ...client.AppendOption) {
	s.Helper()
	for n := first; n <= last; n++ {
		s.must(s.c.Transact(s.Context(), client.NewTxn().Append(key, fmt.Append(nil, n), options...)))
	}
}

func (s *statements) trim(key string, below int64) {
	s.Helper()
	s.must(s.c.Transact(s.Context(), client.NewTxn().DeleteRange(client.Range{Prefix: key + "/", End: client.EntryKey(key, below)})))
}

// wipe deletes the keys with a prefix, and ends its journals.
func (s *statements) wipe(prefix string) {
	s.Helper()
	for it, err := range s.c.List(s.Context(), client.ListOptions{Prefix: prefix, KeysOnly: true}) {
		s.must(nil, err)
		s.must(s.c.Transact(s.Context(), client.NewTxn(client.Managed()).Delete(it.Key)))
	}
}

// archive writes an archive with one full backup, and returns its stopped archiver.
func (s *statements) archive(dir string) *fleet.Archiver {
	a := s.f.NewArchiver(dir, dir, "--interval", "1h")
	a.Start()
	s.f.Eventually("a full backup", func() bool { return !a.Last().IsZero() })
	a.End(syscall.SIGTERM)
	return a
}

// run requires an exit code, and texts in the output. FILE stands for the backup, which is the standard input too.
func (s *statements) run(command string, code int, texts ...string) string {
	s.Helper()
	cmd := s.f.Command(s.Context(), s.f.Nodes, strings.Fields(strings.ReplaceAll(command, "FILE", s.file))...)
	backup, _ := os.ReadFile(s.file)
	cmd.Stdin = bytes.NewReader(backup)
	out, err := cmd.CombinedOutput()
	if cmd.ProcessState.ExitCode() != code {
		s.Fatalf("%s: %v, want exit code %d\n%s", command, err, code, out)
	}
	for _, text := range texts {
		if !strings.Contains(string(out), text) {
			s.Errorf("%s does not say %q:\n%s", command, text, out)
		}
	}
	return string(out)
}

// want requires the values after a position, and returns the last position.
func (s *statements) want(key string, after client.JournalPosition, want string) client.JournalPosition {
	s.Helper()
	var values []string
	for e, err := range s.c.Entries(s.Context(), key, after) {
		s.must(nil, err)
		values, after = append(values, string(e.Value)), e.Position
	}
	if got := strings.Join(values, " "); got != want {
		s.Errorf("%s has %q, want %q", key, got, want)
	}
	return after
}

// restoreDeletedStatements deletes two journals, of which one starts again, and restores them in each way.
func (s *statements) restoreDeletedStatements() {
	const busy, idle = "shop/{7}/statement", "shop/{8}/statement"
	var start client.JournalPosition
	s.pay(busy, 1, 10)
	s.pay(idle, 1, 2)
	s.run("backup FILE", 0)
	for _, restore := range []string{"restore FILE --prefix shop/", "restore - --prefix shop/", "restore FILE --all-keys", "restore FILE --database 0"} {
		s.wipe("shop/")
		s.pay(busy, 11, 13)
		if out := s.run(restore, 4, "restored 3 keys", busy, "--into", "2 entries", "N.0"); strings.Contains(out, idle) {
			s.Errorf("%s names a journal that has not started again:\n%s", restore, out)
		}
		s.pay(busy, 14, 14)
		s.want(busy, start, "11 12 13 14")
		s.pay(idle, 3, 3)
		s.want(idle, client.JournalPosition{Number: 1}, "2 3")
	}
	s.run("restore FILE --prefix shop/ --into old/", 0)
	s.pay("old/{7}/statement", 99, 99)
	s.want("old/{7}/statement", start, "1 2 3 4 5 6 7 8 9 10 99")
	s.run("restore FILE --prefix "+busy+"/ --into part/{7}/", 0, "restored 10 keys", "omits the counter")

	consumer := s.want(busy, start, "11 12 13 14")
	s.run("restore FILE --prefix shop/ --overwrite", 4, busy, "restored 0 keys", "except 3 keys of journals")
	s.pay(busy, 15, 15)
	s.want(busy, consumer, "15")
	s.want(busy, start, "11 12 13 14 15")
	s.want(idle, start, "1 2 3")
}

func TestRestoreNamesJournalsThatStartedAgain(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, c := fleet.StartCluster(t, 1, "--partitions", "4")
	s := newStatements(t, f, c)
	s.restoreDeletedStatements()

	const binary = "many/{\xff}"
	keys := []string{binary}
	for i := range 30 {
		keys = append(keys, fmt.Sprintf("many/{%d}", i))
	}
	for round := range 2 {
		s.wipe("many/")
		for _, key := range keys {
			s.pay(key, round, round)
		}
		if round == 0 {
			s.run("backup FILE", 0)
		}
	}
	backup, err := os.ReadFile(s.file)
	s.must(nil, err)
	done, err := c.ImportBackup(t.Context(), bytes.NewReader(backup), "many/", "")
	if j := done.Journals; !errors.Is(err, client.ErrRestoreIncomplete) || j == nil || j.RestartedCount != 31 || len(j.Restarted) != 30 || string(bytes.Join(j.RestartedB64, nil)) != binary {
		t.Errorf("%+v with %+v: %v", done, j, err)
	}
	keys[0] = `many/{\xff}`
	s.run("restore FILE --prefix many/", 4, keys...)
	s.run("restore FILE --prefix many/ --overwrite", 4, keys...)
}

// A consumer has handled entry 6, and trimmed those before it. New entries must get numbers above its position.
func TestOverwriteKeepsTheCounterOfATrimmedJournal(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, c := fleet.StartCluster(t, 1, "--partitions", "4")
	s := newStatements(t, f, c)
	const key = "shop/{7}"
	s.pay(key, 1, 2, client.TTL(time.Hour))
	s.run("backup FILE", 0)
	s.pay(key, 3, 6)
	consumer := s.want(key, client.JournalPosition{}, "1 2 3 4 5 6")
	s.trim(key, 6)
	s.run("restore FILE --prefix shop/ --overwrite", 0, "restored 2 keys")
	s.pay(key, 7, 10)
	s.want(key, consumer, "7 8 9 10")
	if entry, err := c.Get(t.Context(), client.EntryKey(key, 1)); err != nil || entry.TTL.Round(time.Hour) != time.Hour {
		t.Errorf("a restored entry has the TTL %v: %v", entry.TTL, err)
	}
}

// A trimmed journal is deleted, and gets one append. No entry of it differs from the restore point's.
func TestRestorePointOfATrimmedJournal(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, c := fleet.StartCluster(t, 1, "--partitions", "4")
	s, dir := newStatements(t, f, c), t.TempDir()
	const busy, idle, intact = "wallet/{1}", "wallet/{2}", "wallet/{3}"
	for _, key := range []string{busy, idle, intact} {
		s.pay(key, 1, 6)
		s.trim(key, 4)
	}
	consumer := s.want(intact, client.JournalPosition{}, "4 5 6")
	s.archive(dir)
	s.wipe(busy)
	s.wipe(idle)
	s.pay(busy, 7, 7)

	restore := "restore " + dir + " --at latest --prefix wallet/"
	s.run(restore, 4, busy, "restored 4 keys", "N.0")
	s.want(busy, client.JournalPosition{}, "7")
	s.pay(idle, 7, 7)
	s.want(idle, client.JournalPosition{Number: 5}, "6 7")
	s.run(restore+" --overwrite", 4, busy)
	s.pay(busy, 8, 8)
	s.want(busy, client.JournalPosition{}, "7 8")
	s.pay(intact, 7, 7)
	s.want(intact, consumer, "7")
}

// The entries of the restore point have expired since, and the cluster has none either. The counters are still those of journals.
func TestRestorePointWhoseEntriesHaveExpired(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, c := fleet.StartCluster(t, 1, "--partitions", "2")
	s, dir := newStatements(t, f, c), t.TempDir()
	const longer, restarted = "events/{1}", "events/{2}"
	s.pay(longer, 1, 2, client.TTL(time.Hour))
	s.pay(restarted, 1, 2, client.TTL(time.Hour))
	backdate(s.archive(dir), 2*time.Hour)
	s.pay(longer, 3, 3)
	s.wipe(restarted)
	s.pay(restarted, 3, 3)
	s.trim(longer, 4)
	s.trim(restarted, 2)

	restore := "restore " + dir + " --at latest --prefix events/"
	s.run(restore, 4, restarted, "restored 0 keys", "skipped 4 keys")
	s.run(restore+" --overwrite", 4, restarted, "restored 0 keys", "skipped 4 keys")
	s.pay(longer, 4, 4)
	s.want(longer, client.JournalPosition{Number: 3}, "4")
	s.pay(restarted, 4, 4)
	s.want(restarted, client.JournalPosition{Number: 1}, "4")
}

// A whole restore uses the numbers of lost entries again. Their positions must differ, since receivers drop duplicates by them.
func TestWholeRestoreReusesNumbersButNoPositions(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	const key = "outbox/{1}"
	f, c := fleet.StartCluster(t, 1, "--partitions", "2")
	s := newStatements(t, f, c)
	s.pay(key, 1, 2)
	s.run("backup FILE", 0)
	saved := s.want(key, client.JournalPosition{}, "1 2")
	s.pay(key, 3, 3)
	lost := s.want(key, saved, "3")

	s.f, s.c = fleet.StartCluster(t, 1, "--partitions", "2")
	s.run("restore FILE", 0)
	s.pay(key, 4, 4)
	if reused := s.want(key, saved, "4"); reused.Number != lost.Number || reused.Version <= lost.Version {
		t.Errorf("the new entry has the position %v, and the lost one %v", reused, lost)
	}
}

// A token that cannot read a counter could lower it. Such a restore is refused before its first write, and all others work.
func TestRestoreWithATokenThatOnlyWrites(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f := fleet.New(t, 1)
	f.Nodes[0].Secured, f.Extra = true, []string{"--partitions", "2"}
	c := f.StartAll()
	f.Eventually("journals", func() bool {
		_, err := c.Transact(t.Context(), client.NewTxn().Append("shop/journal/{7}", nil))
		return err == nil
	})
	s, dir := newStatements(t, f, c), t.TempDir()
	keys := []string{"shop/plain", "shop/doc/{7}", "shop/doc/{7}/1700000000000000000"}
	for _, key := range keys {
		s.must(c.Put(t.Context(), key, []byte("text")))
	}
	s.must(c.Put(t.Context(), "shop/number/{7}", []byte("5")))
	s.run("backup FILE", 0)
	s.archive(dir)
	file := func(command string) string {
		path := filepath.Join(t.TempDir(), "file")
		s.must(nil, os.WriteFile(path, []byte(f.Ringkv(strings.Fields(command)...)), 0o600))
		return path
	}
	writer := " --ca " + file("ca") + " --token-file " + file("token create writer --write shop/")
	reader := " --ca " + file("ca") + " --token-file " + file("token create reader --write shop/ --read shop/journal/ --read shop/number/")
	for _, restore := range []string{"restore FILE", "restore " + dir + " --at latest"} {
		s.wipe("shop/")
		s.run(restore+" --overwrite --prefix shop/"+writer, 1, "nothing was written", `"read" for "shop/`)
		s.run(restore+" --overwrite --prefix shop/number/"+writer, 1, "nothing was written", `"read" for "shop/number/{7}"`)
		s.run(restore+" --overwrite --prefix shop/journal/"+writer, 1, "nothing was written", `"read" for "shop/journal/{7}"`)
		s.run(restore+" --all-keys"+reader, 1, "nothing was written", `"read" for "shop/`)
		for it, err := range c.List(t.Context(), client.ListOptions{}) {
			t.Errorf("%s has written %q: %v", restore, it.Key, err)
		}
		s.run(restore+" --overwrite --prefix shop/doc/"+writer, 0, "restored 2 keys")
		s.run(restore+" --overwrite --prefix shop/"+reader, 0, "restored 6 keys")
	}
}
