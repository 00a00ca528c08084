package systemtest

import (
	"bytes"
	"context"
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const summedJournal, summedTotal = "shop/ledger/{7}", "shop/sum/{7}"

// sumUpTo runs a worker of the group "shop/at/", which adds up the entries, until the total has a value.
func (s *statements) sumUpTo(total string, effects ...string) {
	s.Helper()
	group := client.Group{Journals: "shop/ledger/", Positions: "shop/at/", Effects: effects}
	defer routine.Start(s.Context(), func(ctx context.Context) {
		_ = s.c.Consume(ctx, group, func(_ context.Context, tx *client.Tx, e client.GroupEntry) error {
			n, err := strconv.ParseInt(string(e.Value), 10, 64)
			tx.Add("shop/sum/"+e.Name, n)
			return err
		})
	})()
	s.f.Eventually("the total "+total, func() bool { return s.valueOf(summedTotal) == total })
}

// valueOf returns "" for an absent key.
func (s *statements) valueOf(key string) string {
	s.Helper()
	it, err := s.c.Get(s.Context(), key)
	if !errors.Is(err, client.ErrNotFound) {
		s.must(nil, err)
	}
	return string(it.Value)
}

func (s *statements) wantValue(key, want string) {
	s.Helper()
	if got := s.valueOf(key); got != want {
		s.Errorf("%s is %q, want %q", key, got, want)
	}
}

// saveShop writes a backup, an archive and an export. It returns each command that brings them back in their place.
func (s *statements) saveShop() []string {
	s.must(s.c.Put(s.Context(), "shop/plain", []byte("text")))
	s.run("backup FILE", 0)
	dir, export := s.TempDir(), filepath.Join(s.TempDir(), "export")
	s.archive(dir)
	s.must(nil, os.WriteFile(export, []byte(s.f.Ringkv("export", "shop/")), 0o600))
	return []string{
		"restore FILE --prefix shop/", "restore - --prefix shop/", "restore FILE --all-keys", "restore FILE --prefix shop/ --overwrite",
		"restore " + dir + " --prefix shop/ --at latest", "restore " + dir + " --all-keys --at latest", "import " + export + " --overwrite",
	}
}

func TestRestoreLeavesAGroupAlone(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, c := fleet.StartCluster(t, 1, "--partitions", "4")
	s := newStatements(t, f, c)
	s.pay(summedJournal, 10, 10)
	s.sumUpTo("10", "shop/sum/")
	commands := s.saveShop()
	for _, command := range commands {
		s.run(command, 0) // nothing has changed
	}
	s.pay(summedJournal, 20, 20)
	s.sumUpTo("30", "shop/sum/")
	position := s.valueOf("shop/at/{7}")

	for _, command := range commands {
		s.wipe("shop/sum/")
		s.wipe("shop/plain")
		s.wipe(summedJournal + "/")
		s.run(command, 4, `left out 2 keys of the group "shop/at/": to restore it, run "ringkv group rollback"`)
		s.wantValue(summedTotal, "")
		s.wantValue("shop/at/{7}", position)
		s.wantValue("shop/plain", "text")
		s.wantValue(client.EntryKey(summedJournal, 1), "10")
		s.wantValue(summedJournal, "2")
	}
	backup, err := os.ReadFile(s.file)
	s.must(nil, err)
	done, err := c.ImportBackup(t.Context(), bytes.NewReader(backup), "shop/", "")
	p, _ := errors.AsType[*api.Problem](err)
	if p == nil || p.Status != 409 || p.Code != api.CodeRestoreIncomplete || p.Outcome != api.Committed || done.LeftOut != 2 || done.Skipped == 0 {
		t.Errorf("the route has answered %+v: %v", done, err)
	}

	for _, command := range commands {
		s.wipe("shop/ledger/")
		s.wipe("shop/sum/")
		s.run(command, 4, "left out 4 keys", "--ignore-groups")
		s.wantValue(summedJournal, "")
		s.run(command+" --ignore-groups", 4, "left out 1 keys")
		s.want(summedJournal, client.JournalPosition{}, "10")
		s.wantValue(summedTotal, "10")
		s.wantValue("shop/at/{7}", position)
	}
	s.run("restore FILE --ignore-groups", 2, "need --prefix")
}

// A restore of old positions beside newer effects would count the entries in between twice.
func TestRestoreCreatesNoGroup(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, c := fleet.StartCluster(t, 1, "--partitions", "4")
	s := newStatements(t, f, c)
	s.pay(summedJournal, 10, 10)
	s.sumUpTo("10", "shop/sum/")
	for _, command := range s.saveShop() {
		s.wipe("shop/at/")
		s.run(command, 4, `left out 3 keys of the group "shop/at/"`)
	}
	s.run("restore FILE --prefix shop/ --into copy/", 0, "left out 3 keys of consumer groups")
	s.run("restore FILE --prefix shop/ --into copy/ --overwrite", 0, "left out 3 keys of consumer groups")
	s.pay("copy/ledger/{7}", 20, 20)
	s.want("copy/ledger/{7}", client.JournalPosition{}, "10 20")
	for _, positions := range []string{"shop/at/", "copy/at/"} {
		if keys, err := c.Count(t.Context(), positions); keys > 0 || err != nil {
			t.Errorf("%s has %d keys: %v", positions, keys, err)
		}
	}
}

// refuseUnknownEffects requires a group "shop/at/" that has not declared its effects, and has summed up summedJournal. It
// writes prefixes that begin with copies.
func (s *statements) refuseUnknownEffects(copies string) {
	for i, command := range s.saveShop() {
		s.must(nil, s.c.Delete(s.Context(), "shop/plain"))
		s.must(s.c.Put(s.Context(), summedTotal, []byte("99")))
		s.run(command, 1, `the effects of the group "shop/at/" are unknown`, "--effects")
		s.wantValue("shop/plain", "")
		s.run(command+" --effects other/ --effects shop/sum/", 4, `left out 1 keys of the group "shop/at/"`)
		s.wantValue("shop/plain", "text")
		s.wantValue(summedTotal, "99")

		into := copies + strconv.Itoa(i) + "/"
		s.run("restore FILE --prefix shop/ --into "+into, 0)
		s.pay(into+"ledger/{7}", 20, 20)
		s.want(into+"ledger/{7}", client.JournalPosition{}, "10 20")
		s.wantValue(into+"at/group/journals", "")
		s.wantValue(into+"at/{7}", "")
	}
	csv := filepath.Join(s.TempDir(), "prices.csv")
	s.must(nil, os.WriteFile(csv, []byte("key,value\nprice/1,5\n"), 0o600))
	s.run("import "+csv, 0)
}

// refuseAtTheRoute follows refuseUnknownEffects.
func (s *statements) refuseAtTheRoute() {
	backup, err := os.ReadFile(s.file)
	s.must(nil, err)
	if _, err := s.c.ImportBackup(s.Context(), bytes.NewReader(backup), "shop/", ""); !errors.Is(err, client.ErrInvalid) {
		s.Errorf("the route has answered %v", err)
	}
	s.must(s.c.ImportBackup(s.Context(), bytes.NewReader(backup), "shop/", "routed/"))
	s.want("routed/ledger/{7}", client.JournalPosition{}, "10")
	s.wantValue("routed/at/group/journals", "")
}

func TestRestoreRefusesUnknownEffects(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, c := fleet.StartCluster(t, 1, "--partitions", "4")
	s := newStatements(t, f, c)
	s.pay(summedJournal, 10, 10)
	s.sumUpTo("10")
	s.refuseUnknownEffects("copy")
	s.refuseAtTheRoute()
}

// The same rules hold at a node of the latest release, at today's node below the feature level of protected keys, and above it.
func TestRestoreDuringAnUpgrade(t *testing.T) {
	tier.Search(t)
	f := fleet.New(t, 1)
	f.Extra = []string{"--partitions", "4"}
	f.Use(fleet.Released(t), 0)
	s := newStatements(t, f, f.StartAll())
	f.Eventually("journals", func() bool {
		_, err := s.c.Transact(t.Context(), client.NewTxn().Append(summedJournal, []byte("10")))
		return err == nil
	})
	for key, value := range map[string]string{"shop/at/group/journals": "../ledger/", "shop/at/{7}": "1.0", summedTotal: "10"} {
		s.must(s.c.Put(t.Context(), key, []byte(value)))
	}
	s.refuseUnknownEffects("released")

	replaceBuild(f, 0, fleet.Binary(t))
	s.must(s.c.Put(t.Context(), summedTotal, []byte("10")))
	s.refuseUnknownEffects("pending")
	s.refuseAtTheRoute()
	if _, err := s.c.Groups(t.Context()); !errors.Is(err, client.ErrUpgradePending) {
		t.Fatalf("the upgrade has finished by itself: %v", err)
	}

	f.Ringkv("upgrade", "finish")
	f.Eventually("the new feature level", func() bool {
		_, err := s.c.Groups(t.Context())
		return err == nil
	})
	s.run("restore FILE --prefix shop/ --into finished/", 0)
	for _, into := range []string{"released0/", "pending0/", "routed/", "finished/"} {
		if _, err := s.c.Put(t.Context(), into+"ledger/{7}", []byte("0")); !errors.Is(err, client.ErrProtected) {
			t.Errorf("the counter in %s has no mark: %v", into, err)
		}
	}
}
