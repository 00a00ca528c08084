package systemtest

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

// standbyAhead describes a standby of a release whose restore point lay an hour in the future when it was loaded.
type standbyAhead struct {
	LoadedBy time.Time `json:"loaded_by"` // The load was complete at this time.
}

// TestReleasedStandbyClock shows that today's build reads a standby's note of a fast clock at the archiver, from 0.8.0 on. Without that
// note the data would look an hour younger, and the warning would end once the restore point has passed.
func TestReleasedStandbyClock(t *testing.T) {
	t.Parallel()
	packed, err := filepath.Glob(filepath.Join(releasedDir, "*", "sites", "ahead.tar.gz"))
	if err != nil || len(packed) == 0 {
		t.Fatalf("no standby with a restore point from the future in %s: %v", releasedDir, err)
	}
	for _, file := range packed {
		t.Run(filepath.Base(filepath.Dir(filepath.Dir(file))), func(t *testing.T) {
			var s standbyAhead
			readJSON(t, strings.TrimSuffix(file, ".tar.gz")+".json", &s)
			f := fleet.New(t, 1)
			unpackNode(f, 0, file)
			c := f.StartAll()
			leastAge := time.Since(s.LoadedBy).Milliseconds()
			if got, err := c.StandbyProgress(t.Context()); err != nil || got.AgeMs < leastAge {
				t.Errorf("the standby is %+v, %v; want an age of at least the %d ms since its load", got, err, leastAge)
			}
			f.Eventually("health warns of the archiver's clock", func() bool {
				health, err := c.Health(t.Context())
				return err == nil && hasProblem(health, "standby_clock")
			})
		})
	}
}

// writeStandbyAhead writes such a standby with the released build to name.tar.gz, and its description to name.json.
func writeStandbyAhead(t *testing.T, name string) {
	source, standby := newWriter(t, "1"), newWriter(t, "1")
	c, standbyClient := source.f.StartAll(), standby.f.StartAll()
	source.put("site/kept", "", "text/plain", "kept")
	backup, err := c.Backup(t.Context(), "")
	if err != nil {
		t.Fatal(err)
	}
	defer backup.Close()
	step := api.StandbyStep{To: api.StandbyPoint{Cursor: "ahead", Time: time.Now().Add(time.Hour)}}
	if _, err := standbyClient.LoadStandby(t.Context(), step, backup); err != nil {
		t.Fatal(err)
	}
	writeJSON(t, name+".json", standbyAhead{LoadedBy: time.Now().UTC()})
	standby.stop()
	pack(t, standby.f.Nodes[0].Dir, name+".tar.gz")
}
