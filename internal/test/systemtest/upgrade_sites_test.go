package systemtest

import (
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// TestUpgradeOfTwoSites upgrades a standby and then its source from the latest release, while clients transfer money. The standby must
// follow after each restart, even while its feature level is above the source's. After a switchover it must have every acknowledged write.
func TestUpgradeOfTwoSites(t *testing.T) {
	tier.Search(t)
	old, today := fleet.Released(t), fleet.Binary(t)
	source, standby := fleet.New(t, 3), fleet.New(t, 3)
	source.Extra = []string{"--partitions", "4"}
	standby.Extra = []string{"--partitions", "8"}
	source.Use(old, 0, 1, 2)
	standby.Use(old, 0, 1, 2)
	c, standbyClient := source.StartAll(), standby.StartAll()
	oldLevel := levelOf(source, c)
	l := startLoad(source, workload.Config{
		Parts: workload.Bank | workload.Lists | workload.Receipts | workload.Journals, Clients: 2, Pause: briskPause,
	})
	dir := t.TempDir()
	a := source.NewArchiver(dir, dir, "--interval", "200ms")
	follower := a.NewFollower(standby)
	a.Binary, follower.Binary = old, old
	a.Start()
	a.AwaitMoment(c)
	follower.Start()

	awaitNewTransfer := func() {
		l.require(func() error { return l.UseBank(l.teller) })
		awaitStandby(standby, a.AwaitMoment(c))
	}
	upgradeSite := func(job *fleet.Archiver) {
		for i := range job.Fleet.Nodes {
			replaceBuild(job.Fleet, i, today)
			awaitNewTransfer()
		}
		if code := job.End(syscall.SIGTERM); code != 0 {
			t.Fatalf("%v has ended with %d", job.Cmd.Args, code)
		}
		job.Binary = today
		job.Start()
		awaitNewTransfer()
	}
	awaitNewTransfer()
	upgradeSite(follower)
	raiseLevel(standby, standbyClient)
	if level := levelOf(source, c); level != oldLevel {
		t.Fatalf("the source is at level %d, want it still at level %d", level, oldLevel)
	}
	awaitNewTransfer()
	upgradeSite(a)
	raiseLevel(source, c)
	l.Raise(feature.Newest)
	awaitNewTransfer()

	l.require(l.enough)
	l.switchOver(a, standby)
	wantFollowerExit(follower, 0, "was promoted")
}
