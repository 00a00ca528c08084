package systemtest

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/tier"
)

const dueJobs = 600

// TestUpgradeBesideBulkWork imports, updates and claims records with today's clients at nodes of the release. Then one update is
// interrupted for each node that is replaced, and ends after the level has risen. Only a filter needs that level.
func TestUpgradeBesideBulkWork(t *testing.T) {
	tier.Long(t)
	if release.LatestLevel >= feature.Totals {
		t.Skip("the latest release already has filters")
	}
	t.Parallel()
	f := fleet.New(t, 3)
	f.Use(fleet.BuildOf(t, release.Latest), 0, 1, 2)
	c := f.StartAll()
	if err := c.HoldUpgrade(t.Context(), true); err != nil {
		t.Fatal(err)
	}
	importDueJobs(f)
	f.Ringkv("index", "create", "due", "--prefix", "jobs/", "--field", "/due:time")
	wantAllJobsChanged(f, "--progress", "updates/mark", "--patch", `{"marked":true}`)

	filtered := []string{"--progress", "updates/filtered", "--where", "/marked!", "--patch", `{"marked":null}`}
	for i := range f.Nodes {
		out, err := f.Command(t.Context(), f.Nodes, append([]string{"update-all", "jobs/"}, filtered...)...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "upgrade") {
			t.Errorf("a filter with %d new nodes: %v\n%s", i, err, out)
		}
		claimOneJob(t, c)
		if err := countJobs(t.Context(), c, jobKey((i+1)*dueJobs/4)); !errors.Is(err, errInterrupted) {
			t.Fatalf("the update with %d new nodes: %v", i, err)
		}
		replaceBuild(f, i, fleet.Binary(t))
	}
	if err := c.HoldUpgrade(t.Context(), false); err != nil {
		t.Fatal(err)
	}
	raiseLevel(f, c)
	if err := countJobs(t.Context(), c, ""); err != nil {
		t.Fatal(err)
	}
	wantAllJobsChanged(f, filtered...)
	for item, err := range c.List(t.Context(), client.ListOptions{Prefix: "jobs/"}) {
		if err != nil || !strings.HasSuffix(string(item.Value), `Z","n":1}`) {
			t.Fatalf("%s is %s: %v", item.Key, item.Value, err)
		}
	}
}

func jobKey(i int) string { return fmt.Sprintf("jobs/%03d", i) }

func importDueJobs(f *fleet.Fleet) {
	f.T.Helper()
	var lines []byte
	for i := range dueJobs {
		lines = fmt.Appendf(lines, "{\"id\":%q,\"due\":\"2026-03-01T06:00:00Z\",\"n\":0}\n", jobKey(i))
	}
	file := filepath.Join(f.T.TempDir(), "jobs.ndjson")
	if err := os.WriteFile(file, lines, 0o600); err != nil {
		f.T.Fatal(err)
	}
	f.Ringkv("import", file, "--key-field", "id")
}

func wantAllJobsChanged(f *fleet.Fleet, flags ...string) {
	f.T.Helper()
	out := f.Ringkv(append([]string{"update-all", "jobs/"}, flags...)...)
	if !strings.Contains(out, fmt.Sprintf("changed %d records", dueJobs)) {
		f.T.Fatalf("update-all %v:\n%s", flags, out)
	}
}

var errInterrupted = errors.New("the test has interrupted the update")

// countJobs continues the update that adds one to each job. It stops at the key end.
func countJobs(ctx context.Context, c *client.Client, end string) error {
	opts := client.UpdateAllOptions{Prefix: "jobs/", ProgressKey: "updates/count"}
	_, err := c.UpdateAll(ctx, opts, func(item client.Item) (any, error) {
		if item.Key == end {
			return nil, errInterrupted
		}
		var job struct{ N int }
		err := item.JSON(&job)
		return map[string]int{"n": job.N + 1}, err
	})
	return err
}

func claimOneJob(t *testing.T, c *client.Client) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), fleet.Patience)
	defer cancel()
	for item, err := range c.Claim(ctx, "due", client.ClaimOptions{Lease: time.Hour}) {
		var job struct{ Due time.Time }
		if err = errors.Join(err, item.JSON(&job)); err != nil || job.Due.Before(time.Now()) {
			t.Fatalf("the claim of %s has returned %s: %v", item.Key, item.Value, err)
		}
		return
	}
}
