package systemtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/release"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// TestUpgradeBesideAConsumerGroup upgrades three nodes one by one, beside appends and the worker of the release's tutorial. Nobody adopts
// the busy journals. After the level has risen, the same program runs with today's client, and every purchase must have counted once.
func TestUpgradeBesideAConsumerGroup(t *testing.T) {
	tier.Long(t)
	t.Parallel()
	fleet.InWay(t, testUpgradeBesideAConsumerGroup, fleet.Secured)
}

func testUpgradeBesideAConsumerGroup(t *testing.T) {
	source := fleet.SourceOf(t, release.Latest)
	program := blocks(manual(source).read(t, "docs/consumers.md"), "python")[0]
	f := fleet.New(t, 3)
	f.Use(fleet.Released(t), 0, 1, 2)
	c := f.StartAll()
	tlsConfig, _ := fleet.Credentials()
	mayAppend := tokenFor(t, c, api.TokenRequest{Name: "till", Append: []string{"purchases/"}})
	till, err := client.New(client.Config{Nodes: f.Addrs(), TLS: tlsConfig, Token: mayAppend})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = till.Close() })
	b := &boxOffice{f: f, c: c, spent: make(map[string]int)}
	oldWorker := startTutorialWorker(f, c, program, source)

	emptied := []string{"written", "refused", "adopted"}
	for _, customer := range emptied {
		b.mustBuy(c, customer)
	}
	b.awaitPoints()
	for _, customer := range emptied {
		if err := c.Delete(t.Context(), client.EntryKey(purchasesOf(customer), 1)); err != nil {
			t.Fatal(err)
		}
	}

	stop := b.keepBuying(c, till)
	for i := range f.Nodes {
		b.awaitMorePoints()
		replaceBuild(f, i, fleet.Binary(t))
	}
	b.awaitMorePoints()
	tooEarly := client.Group{Journals: "purchases/", Positions: "loyalty/"}
	if err := c.Consume(t.Context(), tooEarly, shipOrder); !errors.Is(err, client.ErrUpgradePending) {
		t.Fatalf("a new worker below the level ends with %v", err)
	}
	f.Ringkv("journal", "adopt", purchasesOf("adopted"), "--yes")
	raiseLevel(f, c)
	b.awaitMorePoints()

	b.mustBuy(c, "written")
	b.mustBuy(till, "adopted")
	if err := b.buy(t.Context(), till, "refused"); !errors.Is(err, client.ErrNotAJournal) {
		t.Errorf("an append without the permission to write, to a number without its last entry: %v", err)
	}

	newWorker := startTutorialWorker(f, c, program, checkout)
	f.Eventually("the worker of the release exits", func() bool { return len(oldWorker) > 0 })
	if err := <-oldWorker; err == nil {
		t.Error("the worker of the release has exited without an error")
	}
	b.awaitMorePoints()
	stop()
	b.awaitPoints()
	if len(newWorker) > 0 {
		t.Errorf("the new worker has exited: %v", <-newWorker)
	}
	if out := f.Ringkv("journal", "list", "purchases/", "--positions", "loyalty/"); !strings.Contains(out, "backlog 0, 0 failing, 0 stopped") {
		t.Errorf("the group has not caught up:\n%s", out)
	}
}

func tokenFor(t *testing.T, c *client.Client, r api.TokenRequest) string {
	t.Helper()
	token, err := c.CreateToken(t.Context(), r)
	if err != nil {
		t.Fatal(err)
	}
	return token.Token
}

// authorityFile returns a file with the certificates of a secured cluster.
func authorityFile(f *fleet.Fleet) string {
	f.T.Helper()
	file := filepath.Join(f.T.TempDir(), "ca.pem")
	if err := os.WriteFile(file, []byte(f.Ringkv("ca", "--secret-file", fleet.SecretFile())), 0o600); err != nil {
		f.T.Fatal(err)
	}
	return file
}

// startTutorialWorker runs a program with the Python client of a source tree until the test ends. The channel gets the result of its exit.
func startTutorialWorker(f *fleet.Fleet, c *client.Client, program, source string) <-chan error {
	t := f.T
	t.Helper()
	token := tokenFor(t, c, api.TokenRequest{
		Name: "loyalty", Read: []string{"purchases/", "loyalty/", "points/"}, Write: []string{"loyalty/", "points/"},
	})
	var log testlog.Log
	cmd := exec.CommandContext(t.Context(), "python3", "-B", "-c", program)
	cmd.Env = append(os.Environ(), "PYTHONPATH="+filepath.Join(source, "api/python"), "RINGKV_NODES="+strings.Join(f.Addrs(), ","),
		"RINGKV_CA="+authorityFile(f), "RINGKV_TOKEN="+token)
	cmd.Stderr = &log
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	exit := make(chan error, 1)
	var waiting sync.WaitGroup
	waiting.Go(func() { exit <- cmd.Wait() })
	t.Cleanup(func() {
		waiting.Wait()
		if t.Failed() {
			t.Logf("log of the worker of %s:\n%s", source, fleet.Tail(log.String(), 30))
		}
	})
	return exit
}

// boxOffice appends the purchases of the tutorial. Each costs a different amount, so a doubled one does not hide a lost one.
type boxOffice struct {
	f *fleet.Fleet
	c *client.Client

	mu    sync.Mutex // guards what follows
	price int
	spent map[string]int // by customer, in acknowledged purchases
}

func purchasesOf(customer string) string { return "purchases/{" + customer + "}" }

func (b *boxOffice) buy(ctx context.Context, c *client.Client, customer string) error {
	b.mu.Lock()
	b.price++
	price := b.price
	b.mu.Unlock()
	purchase := client.NewTxn(client.ExactlyOnce()).AppendJSON(purchasesOf(customer), map[string]int{"price": price})
	if _, err := c.Transact(ctx, purchase); err != nil {
		return err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.spent[customer] += price
	return nil
}

func (b *boxOffice) mustBuy(c *client.Client, customer string) {
	b.f.T.Helper()
	if err := b.buy(b.f.T.Context(), c, customer); err != nil {
		b.f.T.Fatalf("a purchase of %s: %v", customer, err)
	}
}

// keepBuying lets the clients take turns. Every fifth purchase begins a journal, and the others go to old ones. No append may fail.
func (b *boxOffice) keepBuying(clients ...*client.Client) (stop func()) {
	t := b.f.T
	stop = sync.OnceFunc(routine.Start(t.Context(), func(ctx context.Context) {
		for i := 0; routine.Sleep(ctx, briskPause); i++ {
			customer := strconv.Itoa(i % 5 * i / 20)
			if i%5 == 0 {
				customer = fmt.Sprint("new", i)
			}
			if err := b.buy(context.WithoutCancel(ctx), clients[i%len(clients)], customer); err != nil {
				t.Errorf("a purchase of %s: %v", customer, err)
			}
		}
	}))
	t.Cleanup(stop)
	return stop
}

// points returns what the group has awarded, or nil if the cluster does not answer.
func (b *boxOffice) points() map[string]int {
	points := make(map[string]int)
	for item, err := range b.c.List(b.f.T.Context(), client.ListOptions{Prefix: "points/"}) {
		if err != nil {
			return nil
		}
		points[strings.TrimPrefix(item.Key, "points/")], _ = strconv.Atoi(string(item.Value))
	}
	return points
}

// awaitMorePoints waits until the group has handled some journals that begin from now on.
func (b *boxOffice) awaitMorePoints() {
	b.f.T.Helper()
	b.mu.Lock()
	customers := len(b.spent)
	b.mu.Unlock()
	b.f.Eventually("the group handles new purchases", func() bool { return len(b.points()) > customers+5 })
}

// awaitPoints requires the exact points. Nobody may buy meanwhile.
func (b *boxOffice) awaitPoints() {
	b.f.T.Helper()
	var points map[string]int
	b.f.Eventually("the group has caught up", func() bool {
		points = b.points()
		for customer, spent := range b.spent {
			if points[customer] < spent {
				return false
			}
		}
		return true
	})
	if !maps.Equal(points, b.spent) {
		b.f.T.Fatalf("the points are\n%v\nwant\n%v", points, b.spent)
	}
}
