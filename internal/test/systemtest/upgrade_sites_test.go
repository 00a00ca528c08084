package systemtest

import (
	"fmt"
	"regexp"
	"slices"
	"syscall"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

// TestUpgradeOfTwoSites upgrades a standby and then its source from 0.7.0, while clients transfer money. The standby must follow after
// each restart, even while its feature level is above the source's. After a switchover it must have every acknowledged write.
func TestUpgradeOfTwoSites(t *testing.T) {
	tier.Search(t)
	old, today := fleet.BuildOf(t, release.V070), fleet.Binary(t)
	source, standby := fleet.New(t, 3), fleet.New(t, 3)
	source.Extra = []string{"--partitions", "4"}
	standby.Extra = []string{"--partitions", "8"}
	source.Use(old, 0, 1, 2)
	standby.Use(old, 0, 1, 2)
	c, standbyClient := source.StartAll(), standby.StartAll()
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
	if level := levelOf(source, c); level >= feature.Newest {
		t.Fatalf("the source is at level %d, want it below the standby's", level)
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

// TestArchiversOfTwoBuilds mixes archivers and a node of today and of 0.8.0. After each change, each archive has exactly one report.
func TestArchiversOfTwoBuilds(t *testing.T) {
	tier.Search(t)
	old, today := fleet.BuildOf(t, release.V080), fleet.Binary(t)
	f := fleet.New(t, 1)
	f.Extra = []string{"--partitions", "2"}
	f.Use(old, 0)
	c := f.StartAll()
	first, second := f.NewArchiver(t.TempDir(), "", "--interval", "200ms"), f.NewArchiver(t.TempDir(), "", "--interval", "200ms")
	restart := func(a *fleet.Archiver, binary, archives string) {
		t.Helper()
		a.End(syscall.SIGTERM)
		a.Binary = binary
		a.Start()
		a.AwaitMoment(c)
		want := regexp.MustCompile(fmt.Sprintf("^"+archives+"$", `is [\w ]+ behind`, regexp.QuoteMeta(first.Target), regexp.QuoteMeta(second.Target)))
		f.Eventually("the archives match "+want.String(), func() bool {
			h, err := c.Health(t.Context())
			return err == nil && slices.ContainsFunc(h.Checks, func(c api.HealthCheck) bool { return c.Code == "archives" && want.MatchString(c.Summary) })
		})
	}
	restart(first, today, `default %[1]s`)
	first.End(syscall.SIGTERM)
	replaceBuild(f, 0, today)
	raiseLevel(f, c)
	restart(first, today, `default %[1]s`)
	restart(second, old, `default %[1]s, default@\w+ %[1]s \(%[2]s\)`)
	restart(second, today, `default %[1]s \(%[2]s\), default@\w+ %[1]s \(%[3]s\)`)
}
