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

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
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
			if name == "plain" {
				tier.Search(t) // the encrypted archive has the same keys, and TestChangesOfReleasedArchives reads both
			}
			f := fleet.New(t, 1)
			a := releasedArchiver(f, name)
			unpack(t, file, a.Dir)
			a.Must(f, "archive", "verify", a.Target)
			r := readRecord(t, filepath.Join(release, "stopped.json"))
			states := r.Archives[name]
			if len(states) == 0 {
				t.Fatal("the record has no state of this archive")
			}
			for i, s := range states {
				var replies map[string]string
				if i == len(states)-1 { // only the last state has the Redis values
					replies = r.Redis
				}
				wantRestored(a, s.At.Format(time.RFC3339Nano), s.Keys, replies)
			}

			unpackNode(f, 0, filepath.Join(release, "stopped.tar.gz")) // it has transfers that the archive lacks
			f.StartReady(0)
			a.Start()
			latest := awaitState(a)
			a.End(syscall.SIGTERM)
			wantRestored(a, "latest", latest.Keys, r.Redis)
		})
	}
}

// releasedArchiver returns an archiver to a new directory. Its name is "plain" or "encrypted".
func releasedArchiver(f *fleet.Fleet, name string) *fleet.Archiver {
	dir := f.T.TempDir()
	a := f.NewArchiver(dir, dir, "--name", name, "--interval", "200ms")
	if name == "encrypted" {
		a.Key = []string{"--key-file", filepath.Join(f.T.TempDir(), "key")}
		if err := os.WriteFile(a.Key[1], []byte(archiveKey), 0o600); err != nil {
			f.T.Fatal(err)
		}
	}
	return a
}

// awaitState waits until the archive has the present state of the cluster, and returns that.
func awaitState(a *fleet.Archiver) archivedState {
	c := a.Fleet.Client()
	defer c.Close()
	return archivedState{At: a.AwaitMoment(c), Keys: describeKeys(a.Fleet)}
}

// wantRestored restores a point in time into a new cluster, and compares its keys and the replies of its Redis port.
func wantRestored(a *fleet.Archiver, at string, want, replies map[string]string) {
	t := a.Fleet.T
	t.Helper()
	f := fleet.New(t, 1)
	f.Extra = []string{"--partitions", "2"}
	redis := openRedisPort(f)
	f.StartReady(0)
	defer f.Nodes[0].Kill()
	a.Must(f, "restore", a.Target, "--at", at, "--keep-ttl")
	if got := describeKeys(f); !maps.Equal(got, want) {
		t.Errorf("restored at %s:\n%q\nwant\n%q", at, got, want)
	}
	checkRedisValues(t, f, redis, &record{Redis: replies})
}

// describeKeys is describeValues with the definition of each index, by the index's path.
func describeKeys(f *fleet.Fleet) map[string]string {
	c := f.Client()
	defer c.Close()
	keys := describeValues(f)
	indexes, err := c.Indexes(f.T.Context())
	if err != nil {
		f.T.Fatal(err)
	}
	for _, x := range indexes {
		var fields []struct{ field, kind string } // the records of the releases have this form
		for _, f := range x.Fields {
			fields = append(fields, struct{ field, kind string }{f.Field, f.Type})
		}
		keys[api.PathIndexes+"/"+x.Name] = fmt.Sprintf("%q %q", x.Prefix, fields)
	}
	return keys
}

// describeValues returns the content type, the TTL in hours and a hash of the value of each key, by the key's path.
func describeValues(f *fleet.Fleet) map[string]string {
	c := f.Client()
	defer c.Close()
	keys := make(map[string]string)
	for item, err := range c.List(f.T.Context(), client.ListOptions{}) {
		if err != nil {
			f.T.Fatal(err)
		}
		x := exchange{Method: http.MethodGet, Path: keyPath(item.Key)}
		a := x.send(f.T, f)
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
	archivers := map[string]*fleet.Archiver{"plain": releasedArchiver(w.f, "plain"), "encrypted": releasedArchiver(w.f, "encrypted")}
	for name, a := range archivers {
		a.Binary = fleet.Released(w.t)
		a.Start()
		w.record.Archives[name] = append(w.record.Archives[name], awaitState(a))
	}
	w.do(http.StatusNoContent, exchange{Method: http.MethodDelete, Path: keyPath("archived/deleted")})
	w.put("archived/updated", "?ttl=100h", "text/html", "new")
	change()
	if err := os.MkdirAll(dir, 0o755); err != nil {
		w.t.Fatal(err)
	}
	for name, a := range archivers {
		w.record.Archives[name] = append(w.record.Archives[name], awaitState(a))
		a.End(syscall.SIGTERM)
		pack(w.t, a.Dir, filepath.Join(dir, name+".tar.gz"))
	}
}
