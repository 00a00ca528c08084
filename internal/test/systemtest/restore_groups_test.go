package systemtest

import (
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// handleAndSave writes a journal that the group "points/at/" has handled. It returns the sources of a restore: a file, a pipe and an
// archive.
func (s *statements) handleAndSave() (sources []string) {
	s.pay("shop/ledger/{7}", 1, 3)
	s.must(s.c.Put(s.Context(), "points/at/group/journals", []byte("../../shop/ledger/")))
	s.must(s.c.Put(s.Context(), "points/at/{7}", []byte("3.0")))
	s.run("backup FILE", 0)
	dir := s.TempDir()
	s.archive(dir)
	return []string{"FILE", "-", dir + " --at latest"}
}

// refuseRetiredJournal restores a journal that retention has removed, in each way.
func (s *statements) refuseRetiredJournal() {
	const key, retire = "shop/ledger/{7}", "journal delete shop/ledger/{7} --positions points/at/"
	var start client.JournalPosition
	for _, source := range s.handleAndSave() {
		restore := "restore " + source
		s.run(retire, 0)
		s.run(restore+" --prefix shop/", 1, "nothing was restored", key, `Restore the prefix "points/at/"`, "--allow-repeats")
		if source != "-" {
			s.run(restore+" --prefix shop/ --overwrite", 1, `Restore the prefix "points/at/"`)
			s.run(restore+" --database 0", 0, "restored 5 keys")
			s.run(retire, 0)
		}
		s.want(key, start, "")
		s.run(restore+" --prefix shop/ --into check/", 0)

		s.run(restore+" --prefix shop/ --allow-repeats", 0)
		s.want(key, start, "1 2 3")
		s.must(s.c.DeletePrefix(s.Context(), "shop/"))

		s.must(s.c.Put(s.Context(), "points/at/{7}", []byte("start")))
		s.run(restore+" --prefix shop/", 1, "behind the backup's", `delete the prefix "points/at/"`)
		s.must(nil, s.c.Delete(s.Context(), "points/at/{7}"))
		s.run(restore+" --prefix points/", 0)
		s.run(restore+" --prefix shop/", 0)
		s.want(key, start, "1 2 3")
	}
	s.run("restore FILE --allow-repeats", 2, "needs --prefix")
}

func TestRestoreRefusesToRepeatEffects(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	f, c := fleet.StartCluster(t, 1, "--partitions", "4")
	newStatements(t, f, c).refuseRetiredJournal()
}
