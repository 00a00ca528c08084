package systemtest

import (
	"errors"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// sites describes a switchover that a release has begun, from 0.7.0 on. The source is suspended, its archive has that restore point, and
// the standby is some files behind. The directory "sites" of a release has the archive, and both data directories killed and stopped.
type sites struct {
	Suspension string            `json:"suspension"` // its ID
	Keys       map[string]string `json:"keys"`       // of the source; see describeKeys
	Tokens     releasedTokens    `json:"tokens"`
	Standby    api.Standby       `json:"standby"`

	dir    string
	ending string // "killed": the raft log has entries that the engine lacks; or "stopped"
}

// TestReleasedSuspension shows that a cluster that a release has suspended stays so, and has its keys and tokens once it is resumed.
func TestReleasedSuspension(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withReleasedSites(t, func(t *testing.T, s *sites) {
		f, c := s.open(t, "source")
		for _, method := range []string{http.MethodGet, http.MethodDelete} {
			x := exchange{Method: method, Path: keyPath("site/updated")}
			if a := x.send(t, f); a.Status != http.StatusServiceUnavailable || !strings.Contains(a.Body, `"suspended"`) {
				t.Errorf("%s %s: status %d, want 503 suspended: %s", x.Method, x.Path, a.Status, a.Body)
			}
		}
		if again, err := c.Suspend(t.Context()); err != nil || again.ID != s.Suspension {
			t.Errorf("a repeated suspension has the ID %q, %v; want %q", again.ID, err, s.Suspension)
		}
		f.Ringkv("suspend", "--undo", "--yes")
		wantKeys(f, s.Keys)
		s.Tokens.check(f)
		if next, err := c.Suspend(t.Context()); err != nil || next.ID == s.Suspension {
			t.Errorf("the next suspension has the ID %q, %v; want a new one", next.ID, err)
		}
	})
}

// TestReleasedStandby shows that a standby of a release has its restore point, follows the rest of its archive, and takes over.
func TestReleasedStandby(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	withReleasedSites(t, func(t *testing.T, s *sites) {
		f, c := s.open(t, "standby")
		got, err := c.Standby(t.Context())
		if err != nil || got.Applied == nil || got.Counts == nil {
			t.Fatalf("the standby is %+v, %v", got, err)
		}
		want := s.Standby
		if got.State != want.State || got.Applying != nil || *got.Counts != *want.Counts ||
			got.Applied.Cursor != want.Applied.Cursor || !got.Applied.Time.Equal(want.Applied.Time) {
			t.Errorf("the standby is %+v at %+v with %+v, want %+v at %+v with %+v", got, got.Applied, got.Counts, want, want.Applied, want.Counts)
		}
		if _, err := f.ClientOf(0).Get(t.Context(), "site/updated"); !errors.Is(err, api.ErrRestoring) {
			t.Errorf("a get before the promotion: %v, want it refused", err)
		}

		a := s.archiver(f)
		follower := a.NewFollower(f)
		follower.Start()
		awaitStandby(f, a.Last().Truncate(time.Millisecond))
		follower.End(syscall.SIGTERM)
		a.Must(f, "standby", "promote", a.Target, "--yes")
		wantKeys(f, s.Keys)
		s.Tokens.check(f)
	})
}

// TestReleasedSitesContinue upgrades both sites and cancels the switchover. The standby must follow what today's build adds to the archive.
func TestReleasedSitesContinue(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	withReleasedSites(t, func(t *testing.T, s *sites) {
		source, c := s.open(t, "source")
		f, _ := s.open(t, "standby")
		source.Ringkv("suspend", "--undo", "--yes")
		source.Ringkv("put", "site/today", "new")
		source.Ringkv("delete", "site/updated")
		a := s.archiver(source)
		a.Start()
		follower := a.NewFollower(f)
		follower.Start()
		awaitStandby(f, a.AwaitMoment(c))
		want := describeKeys(source)
		a.Must(f, "upgrade", "finish")
		source.Ringkv("upgrade", "finish")
		a.Must(f, "switchover", a.Target, "--from", source.Nodes[0].HTTP)
		wantKeys(f, want)
		wantFollowerExit(follower, 0, "was promoted")
	})
}

// withReleasedSites runs a test with the killed and the stopped sites of each release. The gate takes the latest release's stopped ones.
func withReleasedSites(t *testing.T, test func(*testing.T, *sites)) {
	records, err := filepath.Glob(filepath.Join(releasedDir, "*", "sites", "sites.json"))
	if err != nil || len(records) == 0 {
		t.Fatalf("no sites in %s: %v", releasedDir, err)
	}
	for _, name := range records {
		commit := filepath.Base(filepath.Dir(filepath.Dir(name)))
		for _, ending := range []string{"killed", "stopped"} {
			t.Run(commit+"/"+ending, func(t *testing.T) {
				if commit != release.Latest || ending != "stopped" {
					tier.Search(t)
				}
				s := &sites{dir: filepath.Dir(name), ending: ending}
				readJSON(t, name, s)
				test(t, s)
			})
		}
	}
}

// open starts today's build on the data directory of a site, "source" or "standby".
func (s *sites) open(t *testing.T, site string) (*fleet.Fleet, *client.Client) {
	t.Helper()
	f := newSecuredFleet(t, 1)
	unpackNode(f, 0, filepath.Join(s.dir, site+"-"+s.ending+".tar.gz"))
	return f, f.StartAll()
}

// archiver returns an archiver of f to a copy of the source's archive.
func (s *sites) archiver(f *fleet.Fleet) *fleet.Archiver {
	f.T.Helper()
	a := releasedArchiver(f, "plain")
	unpack(f.T, filepath.Join(s.dir, "archive.tar.gz"), a.Dir)
	return a
}

func wantKeys(f *fleet.Fleet, want map[string]string) {
	f.T.Helper()
	if got := describeKeys(f); !maps.Equal(got, want) {
		f.T.Errorf("the cluster has\n%q\nwant\n%q", got, want)
	}
}

// writeSites writes the sites with the released build into dir. The source changes its keys twice, and the standby has the first change.
func writeSites(t *testing.T, dir string) {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		t.Fatal(err)
	}
	source, standby := newWriter(t, "2"), newWriter(t, "4")
	source.f.Nodes[0].Secured = true
	standby.f.Nodes[0].Secured = true
	c := source.f.StartAll()
	standbyClient := standby.f.StartAll()
	s := sites{Tokens: createTokens(t, c)}
	source.put("site/kept", "?ttl=87600h", "application/json", `{"a":1}`)
	source.put("site/deleted/1", "", "text/plain", "old")
	source.put("site/deleted/2", "", "text/plain", "old")
	source.put("site/updated", "", "text/plain", "0")
	a := releasedArchiver(source.f, "plain")
	a.Binary = fleet.Released(t)
	a.Start()
	follower := a.NewFollower(standby.f)
	follower.Binary = a.Binary
	change := func(step string) {
		source.put("site/updated", "", "text/plain", step)
		source.do(http.StatusOK, exchange{
			Method: http.MethodPost, Path: "/v1/txn", Header: map[string]string{"Idempotency-Key": "site-" + step},
			Body: `{"then":[{"op":"delete","key":"site/deleted/` + step + `"},{"op":"append","key":"` + auditJournal + `","value":"release"}]}`,
		})
		a.AwaitMoment(c)
		a.End(syscall.SIGTERM) // so the follower ends between two steps, and no cut begins before the suspension
	}

	a.AwaitMoment(c)
	follower.Start()
	awaitStandby(standby.f, time.Time{})
	change("1")
	awaitStandby(standby.f, a.Last().Truncate(time.Millisecond))
	follower.End(syscall.SIGTERM)
	var err error
	if s.Standby, err = standbyClient.Standby(t.Context()); err != nil || s.Standby.Applying != nil {
		t.Fatalf("the standby is %+v, %v; want it between two steps", s.Standby, err)
	}
	s.Standby.AgeMs = 0
	standby.saveBothEndings(filepath.Join(dir, "standby"))

	a.Start()
	change("2")
	s.Keys = describeKeys(source.f)
	suspension, err := c.Suspend(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	s.Suspension = suspension.ID
	suspended := time.Now()
	a.Start()
	source.f.Eventually("the archive has the suspension", func() bool { return a.Last().After(suspended) })
	a.End(syscall.SIGTERM)
	source.saveBothEndings(filepath.Join(dir, "source"))
	pack(t, a.Dir, filepath.Join(dir, "archive.tar.gz"))
	writeJSON(t, filepath.Join(dir, "sites.json"), &s)
}

// saveBothEndings packs the data directory after a kill, and again after a start and a stop.
func (w *writer) saveBothEndings(name string) {
	w.t.Helper()
	node := w.f.Nodes[0]
	node.Kill()
	pack(w.t, node.Dir, name+"-killed.tar.gz")
	w.f.StartReady(0)
	w.stop()
	pack(w.t, node.Dir, name+"-stopped.tar.gz")
}
