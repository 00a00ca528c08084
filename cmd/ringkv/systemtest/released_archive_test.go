package systemtest

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/tier"
)

// archivedState is what an archive of a released build must restore at a point in time.
type archivedState struct {
	At   time.Time         `json:"at"`
	Keys map[string]string `json:"keys"` // see describeKeys
}

// TestReleasedArchives shows that today's build verifies, restores and continues the archives that released builds wrote.
func TestReleasedArchives(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	packed, err := filepath.Glob(filepath.Join(releasedDir, "*", "archives", "*.tar.gz"))
	if err != nil || len(packed) == 0 {
		t.Fatalf("no archives in %s: %v", releasedDir, err)
	}
	for _, file := range packed {
		release, name := filepath.Dir(filepath.Dir(file)), strings.TrimSuffix(filepath.Base(file), ".tar.gz")
		t.Run(filepath.Base(release)+"/"+name, func(t *testing.T) {
			f := newFleet(t, 1)
			a := f.releasedArchiver(name)
			unpack(t, file, a.dir)
			a.must(f, "archive", "verify", a.target)
			states := readRecord(t, filepath.Join(release, "stopped.json")).Archives[name]
			if len(states) == 0 {
				t.Fatal("the record has no state of this archive")
			}
			for _, s := range states {
				a.wantRestored(s.At.Format(time.RFC3339Nano), s.Keys)
			}

			unpack(t, filepath.Join(release, "stopped.tar.gz"), f.nodes[0].dir) // it has transfers that the archive lacks
			f.startReady(0)
			a.start()
			latest := a.awaitState()
			a.end(syscall.SIGTERM)
			a.wantRestored("latest", latest.Keys)
		})
	}
}

// releasedArchiver returns an archiver to a new directory. Its name is "plain" or "encrypted".
func (f *fleet) releasedArchiver(name string) *archiver {
	dir := f.t.TempDir()
	a := f.newArchiver(dir, dir, "--name", name, "--interval", "200ms")
	if name == "encrypted" {
		a.key = []string{"--key-file", filepath.Join(f.t.TempDir(), "key")}
		if err := os.WriteFile(a.key[1], []byte(archiveKey), 0o600); err != nil {
			f.t.Fatal(err)
		}
	}
	return a
}

// awaitState waits until the archive has the present state of the cluster, and returns that.
func (a *archiver) awaitState() archivedState {
	c := a.f.client()
	defer c.Close()
	return archivedState{At: a.awaitMoment(c), Keys: a.f.describeKeys()}
}

// wantRestored restores a point in time into a new cluster, and compares its keys.
func (a *archiver) wantRestored(at string, want map[string]string) {
	t := a.f.t
	t.Helper()
	f := newFleet(t, 1)
	f.extra = []string{"--partitions", "2"}
	f.startReady(0)
	defer f.nodes[0].kill()
	a.must(f, "restore", a.target, "--at", at)
	if got := f.describeKeys(); !maps.Equal(got, want) {
		t.Errorf("restored at %s:\n%q\nwant\n%q", at, got, want)
	}
}

// describeKeys returns the content type, the TTL in hours and a hash of the value of each key, by the key's path.
func (f *fleet) describeKeys() map[string]string {
	c := f.client()
	defer c.Close()
	keys := make(map[string]string)
	for item, err := range c.List(f.t.Context(), client.ListOptions{}) {
		if err != nil {
			f.t.Fatal(err)
		}
		x := exchange{Method: http.MethodGet, Path: keyPath(item.Key)}
		a := x.send(f.t, f)
		keys[x.Path] = fmt.Sprintf("%.4x, %s, %s", sha256.Sum256([]byte(a.Body)), a.Header["Content-Type"], hours(a.Header[ttlHeader]))
	}
	return keys
}

// archives writes a plain and an encrypted archive with the released build, and packs them into dir. Their full backups have the present
// keys. Their incremental backups have a deletion, an update, and what change writes.
func (w *writer) archives(dir string, change func()) {
	w.t.Helper()
	w.put("archived/deleted", "", "text/plain", "old")
	w.put("archived/updated", "", "text/plain", "old")
	w.record.Archives = make(map[string][]archivedState)
	archivers := map[string]*archiver{"plain": w.f.releasedArchiver("plain"), "encrypted": w.f.releasedArchiver("encrypted")}
	for name, a := range archivers {
		a.binary = released(w.t)
		a.start()
		w.record.Archives[name] = append(w.record.Archives[name], a.awaitState())
	}
	w.do(http.StatusNoContent, exchange{Method: http.MethodDelete, Path: keyPath("archived/deleted")})
	w.put("archived/updated", "?ttl=100h", "text/html", "new")
	change()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		w.t.Fatal(err)
	}
	for name, a := range archivers {
		w.record.Archives[name] = append(w.record.Archives[name], a.awaitState())
		a.end(syscall.SIGTERM)
		pack(w.t, a.dir, filepath.Join(dir, name+".tar.gz"))
	}
}
