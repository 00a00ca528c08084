package systemtest

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/freeport"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// recipes is a cluster for the programs in the directory recipes.
type recipes struct {
	*fleet.Fleet
	c   *client.Client
	dir string // has the programs
}

// startRecipes builds the recipes that match a pattern of packages, and starts three nodes.
func startRecipes(t *testing.T, pattern string) *recipes {
	r := &recipes{Fleet: fleet.New(t, 3), dir: t.TempDir() + "/"}
	build := exec.Command("go", "build", tier.TrimPathFlag(), "-o", r.dir, pattern)
	build.Dir = "../../.."
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	for i := range 3 {
		r.Start(i)
		r.Ready(i)
	}
	r.c = r.Client()
	t.Cleanup(func() { _ = r.c.Close() })
	return r
}

// TestRecipes runs the programs in the directory recipes as their readers would, and kills them and the nodes meanwhile.
func TestRecipes(t *testing.T) {
	tier.Search(t)
	fleet.InBothShapes(t, testRecipes)
}

func testRecipes(t *testing.T) {
	r := startRecipes(t, "./recipes/...")
	for _, seat := range []string{"money/Ada", "money/Bob", "money/Cy"} {
		if _, err := r.c.Put(t.Context(), seat, []byte("55")); err != nil {
			t.Fatal(err)
		}
	}

	var all sync.WaitGroup
	defer all.Wait()
	for _, try := range []func(){r.queue, r.sessions, r.rateLimit, r.seats, r.rooms, r.leader, r.outbox, r.account} {
		all.Go(try)
	}
	for i := range 3 {
		r.Nodes[i].Kill()
		r.Start(i)
		r.Ready(i)
	}
}

// program is a running recipe.
type program struct {
	*exec.Cmd
	out testlog.Log
}

// run starts a recipe. The end of the test kills it.
func (r *recipes) run(input io.Reader, name string, args ...string) *program {
	p := &program{Cmd: exec.Command(filepath.Join(r.dir, name), args...)}
	var nodes []string
	for _, n := range r.Nodes {
		nodes = append(nodes, n.HTTP)
	}
	p.Env = append(os.Environ(), "RINGKV_NODES="+strings.Join(nodes, ","))
	p.Stdin, p.Stdout, p.Stderr = input, &p.out, os.Stderr
	if err := p.Start(); err != nil {
		r.T.Error(err)
	}
	r.T.Cleanup(p.kill)
	return p
}

// finish runs a recipe that ends by itself. If a node's death has ended it, it runs again.
func (r *recipes) finish(name string, args ...string) *program {
	for {
		p := r.run(nil, name, args...)
		if err := p.Wait(); err == nil || r.T.Context().Err() != nil {
			return p
		}
	}
}

func (p *program) kill() {
	_ = p.Process.Kill()
	_ = p.Wait() // fails after the first time
}

func (p *program) lines() []string { return strings.Split(strings.TrimSpace(p.out.String()), "\n") }

// eventually waits until so returns true. Unlike the fleet's, it may run in any goroutine.
func (r *recipes) eventually(what string, so func() bool) {
	for deadline := time.Now().Add(fleet.Patience); !so(); r.Pause(50 * time.Millisecond) {
		if time.Now().After(deadline) || r.T.Context().Err() != nil {
			r.T.Errorf("not within %v: %s", fleet.Patience, what)
			return
		}
	}
}

// values returns the values of all keys with a prefix, sorted; nil if they cannot be read now.
func (r *recipes) values(prefix string) []string {
	values := []string{}
	for item, err := range r.c.List(context.Background(), client.ListOptions{Prefix: prefix}) {
		if err != nil {
			return nil
		}
		values = append(values, string(item.Value))
	}
	slices.Sort(values)
	return values
}

func (r *recipes) number(key string) int64 {
	item, err := r.c.Get(context.Background(), key)
	if err != nil {
		return 0
	}
	n, err := item.Int()
	if err != nil {
		r.T.Error(err)
	}
	return n
}

func (r *recipes) queue() {
	var jobs, results []string
	for i := range 30 {
		jobs, results = append(jobs, fmt.Sprintf("job %02d", i)), append(results, fmt.Sprintf("JOB %02d", i))
	}
	r.finish("queue", "create-index")
	r.finish("queue", append([]string{"add", "0"}, jobs...)...)
	workers := []*program{r.run(nil, "queue", "work"), r.run(nil, "queue", "work"), r.run(nil, "queue", "work")}
	r.eventually("some jobs are done", func() bool { return r.number("jobs-done") > 3 })
	workers[0].kill()
	r.eventually("no job is left", func() bool { left := r.values("queue/"); return left != nil && len(left) == 0 })
	if got := r.values("results/"); !slices.Equal(got, results) || r.number("jobs-done") != int64(len(jobs)) {
		r.T.Errorf("%d jobs done, with results %q", r.number("jobs-done"), got)
	}
}

func (r *recipes) sessions() {
	addr, cookie := freeport.Addrs(r.T, 1)[0], ""
	call := func(method, path, body string) string {
		req, err := http.NewRequest(method, "http://"+addr+path, strings.NewReader(body))
		if err != nil {
			return err.Error()
		}
		req.Header.Set("Content-Type", "application/x-www-form-urlencoded")
		req.Header.Set("Cookie", cookie)
		resp, err := (&http.Client{Transport: &http.Transport{DisableKeepAlives: true}}).Do(req)
		if err != nil {
			return err.Error()
		}
		defer resp.Body.Close()
		if set, _, _ := strings.Cut(resp.Header.Get("Set-Cookie"), ";"); set != "" {
			cookie = set
		}
		answer, _ := io.ReadAll(resp.Body)
		return strings.TrimSpace(string(answer))
	}
	says := func(want, method, path, body string) {
		r.eventually(want, func() bool { return call(method, path, body) == want })
	}
	site := r.run(nil, "sessions", addr)
	says("Please log in", "GET", "/", "")
	says("Welcome", "POST", "/login", "user=Ada")
	says("Hello Ada", "GET", "/", "")
	site.kill()
	r.run(nil, "sessions", addr)
	says("Hello Ada", "GET", "/", "")
	says("Goodbye", "POST", "/logout", "")
	says("Please log in", "GET", "/", "")
}

func (r *recipes) rateLimit() {
	allowed := 0
	for range 3 {
		p := r.run(strings.NewReader(strings.Repeat("Ada\n", 8)), "ratelimit")
		_ = p.Wait()
		allowed += strings.Count(p.out.String(), "Ada may go on")
	}
	if allowed > 10 || allowed < 5 { // after the death of a node, requests are counted but not allowed
		r.T.Errorf("%d requests in a minute", allowed)
	}
}

func (r *recipes) seats() {
	r.finish("seats", "open", "12")
	names := []string{"Ada", "Bob", "Cy"}
	killed := r.run(nil, "seats", "buy", "Bob", "12")
	r.eventually("Bob has a seat", func() bool { return killed.out.String() != "" })
	killed.kill()
	var buyers sync.WaitGroup
	for _, name := range names {
		buyers.Go(func() { r.finish("seats", "buy", name, "12") })
	}
	buyers.Wait()
	taken, sold := r.values("taken/"), 0
	for _, name := range names {
		seats := 0
		for _, value := range taken {
			if value == "sold to "+name {
				seats++
			}
		}
		sold += seats
		if left := r.number("money/" + name); left != int64(55-10*seats) || left < 0 {
			r.T.Errorf("%s has %d left, and %d seats", name, left, seats)
		}
	}
	if r.number("till") != int64(10*sold) || sold < 10 { // a customer without money may free a seat that the others have passed
		r.T.Errorf("%d in the till for %q", r.number("till"), taken)
	}
}

func (r *recipes) rooms() {
	book := func(name, start, end string) bool {
		return strings.Contains(r.finish("rooms", "7", name, "2027-03-01T"+start, "2027-03-01T"+end).out.String(), "is booked for "+name)
	}
	var guests sync.WaitGroup
	var won atomic.Int32
	for name, times := range map[string][2]string{"Ada": {"9:00", "11:00"}, "Bob": {"10:30", "12:00"}, "Cy": {"10:40", "10:50"}} {
		guests.Go(func() {
			if book(name, times[0], times[1]) {
				won.Add(1)
			}
		})
	}
	guests.Wait()
	got := []bool{
		book("Di", "13:00", "14:00"), book("Di", "13:00", "14:00"), book("Ed", "13:00", "14:00"),
		book("Ed", "12:00", "13:00"), book("Flo", "14:00", "15:00"), book("Gus", "08:00", "16:00"),
	}
	if won.Load() != 1 || !slices.Equal(got, []bool{true, true, false, true, true, false}) {
		r.T.Errorf("%d overlapping bookings have won, then %v: %q", won.Load(), got, r.values("rooms/"))
	}
}

func (r *recipes) leader() {
	var last int64
	for range 2 {
		p := r.run(nil, "leader")
		r.eventually("there is a leader", func() bool { return p.out.String() != "" })
		var token int64
		if _, err := fmt.Sscanf(p.lines()[0], "leader, with token %d", &token); err != nil || token <= last {
			r.T.Errorf("%q after token %d: %v", p.lines(), last, err)
		}
		steps := r.number("leader/steps")
		r.eventually("it works", func() bool { return r.number("leader/steps") > steps })
		p.kill()
		last = token
	}
}

func (r *recipes) outbox() {
	const count = 30
	order := []string{"order"}
	for i := range count {
		order = append(order, fmt.Sprintf("%02d", i))
	}
	orders := r.run(nil, "outbox", order...)
	killed := r.run(nil, "outbox", "ship")
	r.eventually("orders are shipped", func() bool { return len(killed.lines()) > 2 })
	orders.kill()
	killed.kill()
	r.run(nil, "outbox", "ship")
	r.run(nil, "outbox", "ship")
	r.finish("outbox", order...)
	r.eventually("the last entry is handled", func() bool {
		position := r.values("shipping/{orders}")
		return len(position) == 1 && strings.HasPrefix(position[0], fmt.Sprint(count, "@"))
	})
	r.eventually("each order has one parcel", func() bool { return slices.Equal(r.values("parcels/"), slices.Repeat([]string{"1"}, count)) })
	r.finish("outbox", "trim")
	r.eventually("only the last entry is left", func() bool { return len(r.values("outbox/{orders}/")) == 1 })
}

func (r *recipes) account() {
	r.finish("account", "book", "7", "salary", "100")
	var payers sync.WaitGroup
	for i := range 8 {
		payers.Go(func() { r.finish("account", "book", "7", fmt.Sprint("bill-", i%4), "-30") })
	}
	payers.Wait()
	statement := r.finish("account", "statement", "7").lines()
	var balances []string
	for _, line := range statement {
		balances = append(balances, line[strings.LastIndex(line, " ")+1:])
	}
	if !slices.Equal(balances, []string{"100", "70", "40", "10"}) {
		r.T.Errorf("the statement is %q", statement)
		return
	}
	for at, want := range map[string]string{"2001-01-01T00:00:00Z": "0", strings.Fields(statement[3])[1]: "10"} {
		if got := r.finish("account", "balance", "7", at).lines()[0]; got != want {
			r.T.Errorf("the balance at %s is %s, want %s", at, got, want)
		}
	}
}
