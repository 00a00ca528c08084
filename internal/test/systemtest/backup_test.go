package systemtest

import (
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/internal/test/workload"
)

var backupsFlag = flag.Int("backups", 4, "how many backups TestDisasterDrill takes while it moves money and kills nodes")

// TestDisasterDrill takes backups while the workload runs and nodes are killed. Each must fit all its histories. Then all nodes are
// lost, and the last backup is restored into five new ones with other settings. Clients go on with their access tokens and idempotency
// keys. docs/disaster.md describes the drill.
func TestDisasterDrill(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	fleet.InWay(t, testDisasterDrill, fleet.Secured, fleet.Today)
}

func testDisasterDrill(t *testing.T) {
	old := fleet.New(t, 3)
	for i := range 3 {
		old.Start(i)
		old.Ready(i)
	}
	once := placeOrder(t, old, "before the disaster")
	before := useEverything(t, old)
	l := startLoad(old, workload.Config{Pause: calmPause})
	l.goOn()
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	defer wg.Wait()
	defer cancel()
	wg.Go(func() {
		for ctx.Err() == nil {
			old.Pause(4 * time.Second)
			killOne(old, l.faults)
		}
	})
	var began, end time.Duration // of the last backup
	file := filepath.Join(t.TempDir(), "ringkv.backup")
	for n := range *backupsFlag {
		old.Eventually("a backup", func() bool {
			began = l.trace.Now()
			out, err := runAgainst(old, "backup", file)
			if err != nil {
				t.Logf("backup %d: %s", n, out)
			}
			return err == nil
		})
		end = l.trace.Now()
		l.sawBackup(file, began, end)
		l.goOn()
	}
	cancel()
	wg.Wait()
	l.stop()
	l.ReadAll(true, clientsOfEach(old, old.Nodes[:1])...)
	for _, p := range old.Nodes {
		p.Kill()
	}

	f := fleet.New(t, 5)
	f.Extra = []string{"--partitions", "16", "--replicas", "5"}
	for i := range 5 {
		f.Start(i)
		f.Ready(i)
	}
	if out, err := runAgainst(f, "restore", file); err != nil {
		t.Fatalf("restore: %v\n%s", err, out)
	}
	l.sawRestored(f, began, end)
	l.check()
	if again := placeOrder(t, f, "before the disaster"); again != once {
		t.Errorf("the same idempotency key again:\n%s\nwant\n%s", again, once)
	}
	before.goOn(t, f)
	if out, err := runAgainst(f, "restore", file); err == nil || !strings.Contains(out, "not empty") {
		t.Errorf("restored again: %v\n%s", err, out)
	}
}

// remains is what clients keep from the time before a disaster.
type remains struct {
	token   string // access token
	cursor  string // of a watch
	fencing api.FencingToken
	version api.Version
}

// useEverything uses what a backup has beside plain keys.
func useEverything(t *testing.T, f *fleet.Fleet) (r remains) {
	t.Helper()
	c := f.Client()
	defer c.Close()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	if f.Nodes[0].Secured {
		token, err := c.CreateToken(t.Context(), api.TokenRequest{Name: "shop", Read: []string{"shop/"}, Write: []string{"shop/"}})
		must(err)
		r.token = token.Token
	}
	w, err := c.Watch(t.Context(), "shop/")
	must(err)
	r.cursor = w.Cursor()
	w.Close()
	put, err := c.Put(t.Context(), "shop/hat", []byte("{}"), client.TTL(time.Hour), client.ContentType("application/json"))
	must(err)
	r.version = put.Version
	l, err := c.Lock(t.Context(), "shop/till")
	must(err)
	r.fencing = l.Token()
	must(l.Unlock(t.Context()))
	return r
}

// goOn uses the restored cluster with what clients had before.
func (r remains) goOn(t *testing.T, f *fleet.Fleet) {
	t.Helper()
	c := f.Client()
	defer c.Close()
	if r.token != "" {
		tlsConfig, _ := fleet.Credentials()
		shop, err := client.New(client.Config{Nodes: []string{f.Nodes[0].HTTP}, TLS: tlsConfig, Token: r.token})
		if err != nil {
			t.Fatal(err)
		}
		defer shop.Close()
		c = shop
	}
	const newVersions = 1 << 40
	it, err := c.Get(t.Context(), "shop/hat")
	if err != nil || it.Version != r.version || it.ContentType != "application/json" || it.TTL <= 0 || it.TTL > time.Hour {
		t.Errorf("restored %+v, %v; want version %d", it, err, r.version)
	}
	if put, err := c.Put(t.Context(), "shop/hat", []byte("{}")); err != nil || put.Version < newVersions {
		t.Errorf("the next version is %d, %v", put.Version, err)
	}
	l, err := c.Lock(t.Context(), "shop/till")
	if err != nil || l.Token() < newVersions+r.fencing {
		t.Fatalf("a lock after the restore: %+v, %v", l, err)
	}
	if err := l.Unlock(t.Context()); err != nil {
		t.Error(err)
	}
	if w, err := c.Watch(t.Context(), "shop/", client.WatchFrom(r.cursor)); !errors.Is(err, client.ErrCursorTooOld) {
		t.Errorf("watch from a cursor of the lost cluster: %v, %v", w, err)
	}
}

// runAgainst runs a command with the addresses of all nodes.
func runAgainst(f *fleet.Fleet, args ...string) (string, error) {
	for _, p := range f.Nodes {
		args = append(args, "--node", p.HTTP)
	}
	if f.Nodes[0].Secured {
		args = append(args, "--secret-file", fleet.SecretFile())
	}
	out, err := exec.CommandContext(f.T.Context(), fleet.Binary(f.T), args...).CombinedOutput()
	return string(out), err
}

// placeOrder adds 1 to two counters with an idempotency key, and returns the answer.
func placeOrder(t *testing.T, f *fleet.Fleet, key string) string {
	t.Helper()
	var answer string
	f.Eventually("an answer", func() bool {
		p := f.Nodes[0]
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.URL("/v1/txn"),
			strings.NewReader(`{"then":[{"op":"add","key":"orders/a","by":1},{"op":"add","key":"orders/b","by":1}]}`))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Idempotency-Key", key)
		resp, err := p.HTTPClient(fleet.Patience).Do(req)
		if err != nil {
			return false
		}
		defer resp.Body.Close()
		b, err := io.ReadAll(resp.Body)
		answer = string(b)
		return err == nil && resp.StatusCode == http.StatusOK
	})
	return answer
}

// TestBadBackups shows what the commands say about files that are no complete backups.
func TestBadBackups(t *testing.T) {
	t.Parallel()
	f, c := fleet.StartCluster(t, 1)
	rng := newRand(t)
	for i := range 20 {
		if _, err := c.Put(t.Context(), fmt.Sprintf("k%d", i), rot.Noise(rng, 1000)); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	good := filepath.Join(dir, "good")
	if out, err := runAgainst(f, "backup", good); err != nil || !strings.Contains(out, "20 keys") {
		t.Fatalf("backup: %v\n%s", err, out)
	}
	whole, err := os.ReadFile(good)
	if err != nil {
		t.Fatal(err)
	}
	changed, zeroed := bytes.Clone(whole), bytes.Clone(whole)
	rot.Bit.Apply(changed, len(whole)/2)
	rot.Sector.Apply(zeroed, len(whole)/2)
	for name, bad := range map[string]struct {
		content []byte
		want    string
	}{
		"cut": {whole[:len(whole)-9], "incomplete"}, "changed": {changed, "damaged"}, "empty": {nil, "empty"}, "other": {[]byte("key;value\n"), "not a backup"},
		"zeroed": {zeroed, "damaged"},
	} {
		file := filepath.Join(dir, name)
		if err := os.WriteFile(file, bad.content, 0o600); err != nil {
			t.Fatal(err)
		}
		out, err := exec.Command(fleet.Binary(t), "backup", "verify", file).CombinedOutput()
		if err == nil || !strings.Contains(string(out), bad.want) {
			t.Errorf("verify %s: %v, %s; want %q", name, err, out, bad.want)
		}
		if out, err := runAgainst(f, "restore", file); err == nil || !strings.Contains(out, "Nothing was restored") {
			t.Errorf("restore %s: %v, %s", name, err, out)
		}
	}
	if out, err := exec.Command(fleet.Binary(t), "backup", "verify", good).CombinedOutput(); err != nil {
		t.Errorf("verify: %v, %s", err, out)
	}
	if _, err := c.Get(t.Context(), "k1"); err != nil && !errors.Is(err, client.ErrNotFound) {
		t.Errorf("afterwards: %v", err)
	}
}
