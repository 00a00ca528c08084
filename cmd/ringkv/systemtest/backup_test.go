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
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/rot"
	"github.com/ringkv/ringkv/internal/tier"
	"github.com/ringkv/ringkv/storage/command"
)

var backupsFlag = flag.Int("backups", 4, "how many backups TestDisasterDrill takes while it moves money and kills nodes")

// TestDisasterDrill takes backups while clients transfer money and nodes are killed. Each must have the right total. Then all nodes are
// lost, and the last backup is restored into five new ones with other settings. Clients go on with their access tokens and idempotency
// keys. docs/operations.md describes the drill.
func TestDisasterDrill(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	inWay(t, testDisasterDrill, secured, today)
}

func testDisasterDrill(t *testing.T) {
	old := newFleet(t, 3)
	for i := range 3 {
		old.start(i)
		old.ready(i)
	}
	once := old.order(t, "before the disaster")
	before := old.useEverything(t)
	b := newBank(old)
	b.open(t)
	ctx, cancel := context.WithCancel(t.Context())
	var wg sync.WaitGroup
	for id := range 8 {
		wg.Go(func() { b.work(ctx, id) })
	}
	wg.Go(func() {
		for ctx.Err() == nil {
			b.killOne()
		}
	})
	file := filepath.Join(t.TempDir(), "ringkv.backup")
	for n := range *backupsFlag {
		old.eventually("a backup", func() bool {
			out, err := old.against("backup", file)
			if err != nil {
				t.Logf("backup %d: %s", n, out)
			}
			return err == nil
		})
		if total, err := totalOf(file); err != nil || total != bankAccounts*bankOpening {
			t.Errorf("backup %d: %d in all accounts, %v; want %d", n, total, err, bankAccounts*bankOpening)
		}
	}
	cancel()
	wg.Wait()
	for _, p := range old.nodes {
		p.kill()
	}

	f := newFleet(t, 5)
	f.extra = []string{"--partitions", "16", "--replicas", "5"}
	for i := range 5 {
		f.start(i)
		f.ready(i)
	}
	if out, err := f.against("restore", file); err != nil {
		t.Fatalf("restore: %v\n%s", err, out)
	}
	nb := newBank(f)
	nb.finalAudit(t)
	if again := f.order(t, "before the disaster"); again != once {
		t.Errorf("the same idempotency key again:\n%s\nwant\n%s", again, once)
	}
	before.goOn(t, f)
	if out, err := f.against("restore", file); err == nil || !strings.Contains(out, "not empty") {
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
func (f *fleet) useEverything(t *testing.T) (r remains) {
	t.Helper()
	c := f.client()
	defer c.Close()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	if f.nodes[0].secured {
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
func (r remains) goOn(t *testing.T, f *fleet) {
	t.Helper()
	c := f.client()
	defer c.Close()
	if r.token != "" {
		tlsConfig, _ := credentials()
		shop, err := client.New(client.Config{Nodes: []string{f.nodes[0].http}, TLS: tlsConfig, Token: r.token})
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

// against runs a command with the addresses of all nodes.
func (f *fleet) against(args ...string) (string, error) {
	for _, p := range f.nodes {
		args = append(args, "--node", p.http)
	}
	if f.nodes[0].secured {
		args = append(args, "--secret-file", secretFile())
	}
	out, err := exec.CommandContext(f.t.Context(), binary, args...).CombinedOutput()
	return string(out), err
}

// order adds 1 to two counters with an idempotency key, and returns the answer.
func (f *fleet) order(t *testing.T, key string) string {
	t.Helper()
	var answer string
	f.eventually("an answer", func() bool {
		p := f.nodes[0]
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, p.url("/v1/txn"),
			strings.NewReader(`{"then":[{"op":"add","key":"orders/a","by":1},{"op":"add","key":"orders/b","by":1}]}`))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Idempotency-Key", key)
		resp, err := p.httpClient(patience).Do(req)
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

// totalOf returns the sum of all accounts in a backup.
func totalOf(name string) (total int, err error) {
	b, err := os.ReadFile(name)
	if err != nil {
		return 0, err
	}
	r, err := backupfile.NewReader(bytes.NewReader(b))
	if err != nil {
		return 0, err
	}
	defer r.Close()
	for {
		records, err := r.Next()
		if errors.Is(err, io.EOF) {
			return total, nil
		}
		if err == nil {
			err = command.VisitRestored(records, func(r *command.RestoredRecord) error {
				if r.Item == nil || !strings.HasPrefix(string(r.Item.Key), "bank/") {
					return nil
				}
				n, err := strconv.Atoi(string(r.Item.Value))
				total += n
				return err
			})
		}
		if err != nil {
			return 0, err
		}
	}
}

// TestBadBackups shows what the commands say about files that are no complete backups.
func TestBadBackups(t *testing.T) {
	t.Parallel()
	f, c := startCluster(t, 1)
	for i := range 20 {
		if _, err := c.Put(t.Context(), fmt.Sprintf("k%d", i), rot.Noise(1000)); err != nil {
			t.Fatal(err)
		}
	}
	dir := t.TempDir()
	good := filepath.Join(dir, "good")
	if out, err := f.against("backup", good); err != nil || !strings.Contains(out, "20 keys") {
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
		if out, err := exec.Command(binary, "backup", "verify", file).CombinedOutput(); err == nil || !strings.Contains(string(out), bad.want) {
			t.Errorf("verify %s: %v, %s; want %q", name, err, out, bad.want)
		}
		if out, err := f.against("restore", file); err == nil || !strings.Contains(out, "Nothing was restored") {
			t.Errorf("restore %s: %v, %s", name, err, out)
		}
	}
	if out, err := exec.Command(binary, "backup", "verify", good).CombinedOutput(); err != nil {
		t.Errorf("verify: %v, %s", err, out)
	}
	if _, err := c.Get(t.Context(), "k1"); err != nil && !errors.Is(err, client.ErrNotFound) {
		t.Errorf("afterwards: %v", err)
	}
}
