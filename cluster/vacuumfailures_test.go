package cluster

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/internal/metric"
)

// wantVacuumWarning expects that health and the metric of every node warn, with a text in the first step. An empty text means no warning.
func (c vacuumScript) wantVacuumWarning(text string) {
	c.t.Helper()
	time.Sleep(2 * time.Second) // a report is reused for a moment
	for _, n := range c.nodes {
		report, err := n.Health(c.t.Context())
		c.must("health", err)
		i := slices.IndexFunc(report.Problems, func(p health.Problem) bool { return p.Code == "vacuum_failed" })
		if (i >= 0) != (text != "") || i >= 0 && !strings.Contains(report.Problems[i].Steps[0].Text, text) {
			c.t.Fatalf("%s has the problems %+v, want a warning with %q", n.cfg.Name, report.Problems, text)
		}
		isSet := slices.ContainsFunc(n.Metrics(c.t.Context()), func(s metric.Sample) bool { return s.Name == "ringkv_vacuum_failed" && s.Value == 1 })
		if isSet != (text != "") {
			c.t.Fatalf("the metric of %s is set: %t", n.cfg.Name, isSet)
		}
	}
}

// setFileAside gives the last node an obstacle.
func (c vacuumScript) setFileAside() (remove func()) {
	c.t.Helper()
	dir := datadir.Replaced(c.nodes[len(c.nodes)-1].cfg.DataDir)
	file := filepath.Join(dir, "last copy")
	c.must("set a file aside", errors.Join(os.MkdirAll(dir, 0o700), os.WriteFile(file, []byte("data"), 0o600)))
	return func() { c.must("remove the file", os.Remove(file)) }
}

func TestRefusedVacuumWarnsUntilOneSucceeds(t *testing.T) {
	runVacuumScript(t, 3, func(c vacuumScript) {
		const cause = "n3 has files in"
		c.wantVacuumWarning("")
		remove := c.setFileAside()
		c.wantRefusal(cause)
		c.wantVacuumWarning(cause)

		remove()
		for i := range c.nodes {
			c.restartAfter(i, func() {})
			ready(c.t, c.nodes...)
		}
		c.wantVacuumWarning(cause)

		c.completes(c.start(withNow))
		c.wantVacuumWarning("")
	}, func(c *Config) { c.Partitions = 1 })
}

// Neither a vacuum with --now nor the next attempt ends the warning about a full one.
func TestFailedVacuumWarnsUntilOneSucceeds(t *testing.T) {
	runVacuumScript(t, 1, func(c vacuumScript) {
		const cause = "n1 has files in"
		release := c.holdView(0)
		v := c.start(withWait)
		c.shows(v, "older view")
		remove := c.setFileAside()
		c.fails(v, cause)
		c.wantVacuumWarning(cause)

		remove()
		release()
		c.completes(c.start(withNow))
		c.wantVacuumWarning(cause)

		release = c.holdView(0)
		v = c.resume(v)
		c.wantVacuumWarning("Wait for the vacuum")
		release()
		c.completes(v)
		c.wantVacuumWarning("")
	}, func(c *Config) { c.Partitions = 1 })
}

// The cause of the refusal also keeps the node from storing it.
func TestVacuumThatWasRefusedWithoutAMajorityWarns(t *testing.T) {
	runVacuumScript(t, 2, func(c vacuumScript) {
		const cause = "n2 is down"
		c.restartAfter(1, func() {
			time.Sleep(10 * time.Second)
			c.wantRefusal(cause)
		})
		c.wait("the stored refusal", func() bool { return len(c.nodes[1].Vacuums().Failures()) > 0 })
		c.wantVacuumWarning(cause)
		c.must("cancel", c.nodes[1].Vacuums().Cancel(c.t.Context()))
		c.wantVacuumWarning("")
	}, func(c *Config) { c.Partitions = 1 })
}
