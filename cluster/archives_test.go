package cluster

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/metric"
	"github.com/ringkv/ringkv/storage/engine"
)

// The lag of an archive grows without reports, on every node, until the archiver reports again or the archive is forgotten.
func TestArchiveFallsBehind(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 2, func(c *Config) { c.Tick = 100 * time.Millisecond })
		c.beginArchive()
		want := func(lag int, warned bool) {
			t.Helper()
			time.Sleep(time.Second)
			for _, n := range c.nodes {
				report, err := n.monitor.Health(t.Context())
				c.must("health", err)
				got, samples := -1, n.monitor.Local(t.Context()).Metrics()
				if i := slices.IndexFunc(samples, func(s metric.Sample) bool { return s.Name == "ringkv_archive_lag_seconds" }); i >= 0 {
					got = int(samples[i].Value)
				}
				if got != lag || warned != slices.ContainsFunc(report.Problems, func(p health.Problem) bool { return p.Code == "archive_behind" }) {
					t.Errorf("%s has a lag of %d s, want %d. Problems: %+v", n.cfg.Name, got, lag, report.Problems)
				}
			}
		}
		n := c.nodes[1]
		c.must("report", n.archives.Report(t.Context(), backups.ArchiveReport{Name: "a", Lag: time.Second, MaxLag: 2500 * time.Millisecond}))
		want(2, false)
		want(3, true)
		c.must("report", n.archives.Report(t.Context(), backups.ArchiveReport{Name: "a", MaxLag: 2500 * time.Millisecond}))
		want(1, false)
		c.must("forget", n.archives.Forget(t.Context(), "a"))
		want(-1, false)
		if err := n.archives.Forget(t.Context(), "a"); !errors.Is(err, engine.ErrNotFound) {
			t.Errorf("forget again: %v", err)
		}

		for i := range 64 {
			c.must("report", n.archives.Report(t.Context(), backups.ArchiveReport{Name: fmt.Sprint(i), MaxLag: time.Hour}))
		}
		want(1, false)
		c.must("report a known one", n.archives.Report(t.Context(), backups.ArchiveReport{Name: "7", MaxLag: time.Hour}))
		if err := n.archives.Report(t.Context(), backups.ArchiveReport{Name: "one more", MaxLag: time.Hour}); !errors.Is(err, router.ErrOverloaded) {
			t.Errorf("the 65th archive: %v", err)
		}
		_, err := n.store.WriteMeta(t.Context(), keys.Write{Key: []byte("archive/raced"), Value: []byte("{}")}) // as if at another node
		c.must("store the 65th", err)
		time.Sleep(time.Second)
		c.must("report a known one of 65", n.archives.Report(t.Context(), backups.ArchiveReport{Name: "7", MaxLag: time.Hour}))
	})
}

// A problem shows on every node from its first report until one has none.
func TestArchiveKeepsFailing(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 2, func(c *Config) { c.Tick = 100 * time.Millisecond })
		c.beginArchive()
		began := time.Now()
		for _, problem := range []string{"full backups fail", "old files are not deleted", ""} {
			c.must("report", c.nodes[1].archives.Report(t.Context(), backups.ArchiveReport{Name: "a", MaxLag: time.Minute, Problem: problem}))
			time.Sleep(3 * time.Second)
			for _, n := range c.nodes {
				report, err := n.monitor.Health(t.Context())
				c.must("health", err)
				warns := slices.ContainsFunc(report.Problems, func(p health.Problem) bool {
					return p.Code == "archive_failing" && strings.Contains(p.Summary, problem) && p.Since.Sub(began).Abs() < time.Second
				})
				alerts := slices.ContainsFunc(n.monitor.Local(t.Context()).Metrics(), func(s metric.Sample) bool {
					return s.Name == "ringkv_archive_failing" && s.Value == 1
				})
				if want := problem != ""; warns != want || alerts != want {
					t.Errorf("%q at %s: metric %v, problems %+v", problem, n.cfg.Name, alerts, report.Problems)
				}
			}
		}
	})
}

// An archiver that cannot read its target counts the lag from its own start.
func TestFailingArchiverDoesNotLowerTheLag(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, func(c *Config) { c.Tick = 100 * time.Millisecond })
		c.beginArchive()
		n := c.nodes[0]
		for _, r := range []struct {
			lag     time.Duration
			problem string
			want    time.Duration
		}{
			{72 * time.Hour, "", 72 * time.Hour},
			{2 * time.Minute, "no changes are stored", 72 * time.Hour},
			{time.Minute, "the archiver has ended", 72 * time.Hour},
			{80 * time.Hour, "no changes are stored", 80 * time.Hour},
			{time.Hour, "", time.Hour},
			{0, "old files are not deleted", 0},
		} {
			c.must("report", n.archives.Report(t.Context(), backups.ArchiveReport{Name: "a", Lag: r.lag, MaxLag: time.Minute, Problem: r.problem}))
			if got := n.archives.List()[0].Lag.Round(time.Minute); got != r.want {
				t.Errorf("%+v: the lag is %v", r, got)
			}
		}
	})
}

// The reports of a case have different lags, so the metric shows which of them stay.
func TestArchivesWithOneName(t *testing.T) {
	t.Parallel()
	at := func(hours time.Duration, target string, started int64) backups.ArchiveReport {
		return backups.ArchiveReport{Name: "default", Lag: hours * time.Hour, MaxLag: time.Minute, Target: target, StartedMs: started}
	}
	continued := func(r backups.ArchiveReport) backups.ArchiveReport {
		r.Continues = true
		return r
	}
	released, offSite := at(1, "", 0), at(2, "/off-site", 10)
	renamed, unopened := continued(at(0, "/off-site", 10)), at(1, "/off-site", 0)
	renamed.Name, unopened.Problem = "far", "no changes are stored"
	cases := []struct {
		name    string
		reports []backups.ArchiveReport
		want    string
	}{
		{"a second target", []backups.ArchiveReport{offSite, at(0, "/standby", 20)}, "default 2h, default@ 0h"},
		{"the same path on another machine", []backups.ArchiveReport{offSite, continued(at(0, "/off-site", 20))}, "default 2h, default@ 0h"},
		{"a new archive beside a released archiver", []backups.ArchiveReport{released, at(0, "/standby", 20)}, "default 1h, default@ 0h"},
		{"a released archiver keeps its label", []backups.ArchiveReport{offSite, released}, "default 1h, default@ 2h"},
		{"an upgraded archiver", []backups.ArchiveReport{released, continued(offSite)}, "default 2h"},
		{"a restart beside a released archiver", []backups.ArchiveReport{released, offSite, continued(offSite)}, "default 1h, default@ 2h"},
		{"a copied or moved archive", []backups.ArchiveReport{offSite, continued(at(2, "/copy", 10))}, "default 2h, default@ 2h"},
		{"a renamed archive", []backups.ArchiveReport{offSite, renamed}, "default 2h, far 0h"},
		{"an upgrade with a new name", []backups.ArchiveReport{released, renamed}, "default 1h, far 0h"},
		{"a restart without the target", []backups.ArchiveReport{offSite, unopened}, "default 2h"},
		{"a first start without the target", []backups.ArchiveReport{unopened, at(0, "/standby", 20)}, "default 0h, default@ 1h"},
		{"a target that opens late", []backups.ArchiveReport{unopened, offSite}, "default 2h"},
	}
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, func(c *Config) { c.Tick = 100 * time.Millisecond })
		c.beginArchive()
		n, hash := c.nodes[0], regexp.MustCompile(`@[0-9a-f]{8} `)
		for _, tt := range cases {
			for _, r := range tt.reports {
				c.must(tt.name, n.archives.Report(t.Context(), r))
			}
			var series []string
			for _, s := range n.monitor.Local(t.Context()).Metrics() {
				if s.Name == "ringkv_archive_lag_seconds" {
					series = append(series, fmt.Sprintf("%s %.0fh", s.Labels[1], s.Value/3600))
				}
			}
			if got := hash.ReplaceAllString(strings.Join(series, ", "), "@ "); got != tt.want {
				t.Errorf("%s: the series are %q, want %q", tt.name, series, tt.want)
			}
			for _, a := range n.archives.List() { // the second key must work although the first is forgotten
				c.must(tt.name, n.archives.Forget(t.Context(), cmp.Or(a.Key, a.Name)))
			}
			if left := n.archives.List(); len(left) > 0 {
				t.Fatalf("%s: %v are not forgotten", tt.name, left)
			}
		}
	})
}

// Each start on a directory that does not persist begins an archive. The warnings about the first one and about other archivers stay.
func TestRestartsDoNotFillTheTableOfArchives(t *testing.T) {
	t.Parallel()
	for name, tt := range map[string]struct {
		target func(start int64) string
		want   []string // by falling lag
	}{
		"one path":  {func(int64) string { return "/a" }, []string{"", "/first", "/second", "/a", "/a"}},
		"new paths": {func(start int64) string { return fmt.Sprint("/", start) }, []string{"", "/first", "/67", "/68", "/69"}},
	} {
		inVirtualTime(t, func(t *testing.T) {
			c := newTestCluster(t, 1, func(c *Config) { c.Tick = 100 * time.Millisecond })
			c.beginArchive()
			n := c.nodes[0]
			report := func(target string, started int64) {
				c.must(name, n.archives.Report(t.Context(), backups.ArchiveReport{Name: "default", MaxLag: time.Minute, Target: target, StartedMs: started}))
				time.Sleep(time.Second)
			}
			report("", 0)
			report("/first", 1)
			report("/second", 2)
			for start := int64(3); start < 70; start++ {
				report(tt.target(start), start)
			}
			archives := n.archives.List()
			slices.SortFunc(archives, func(x, y backups.Archive) int { return cmp.Compare(y.Lag, x.Lag) })
			var got []string
			for _, a := range archives {
				got = append(got, a.Target)
			}
			if !slices.Equal(got, tt.want) {
				t.Errorf("%s: the targets are %q, want %q", name, got, tt.want)
			}
		})
	}
}
