package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/fleet"
	"github.com/ringkv/ringkv/internal/test/tier"
)

func TestMain(m *testing.M) { os.Exit(fleet.Main(m)) }

// queue is a node in memory with the index of the recipe.
type queue struct {
	t     *testing.T
	c     *client.Client
	nodes []string
}

func newQueue(t *testing.T) queue {
	t.Helper()
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	c, err := client.New(client.Config{Nodes: cluster.Addrs(), ReadTimeout: time.Minute, WriteTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	q := queue{t: t, c: c, nodes: cluster.Addrs()}
	q.inGo("create-index")
	return q
}

func (q queue) inGo(args ...string) {
	q.t.Helper()
	if err := run(q.t.Context(), q.c, args); err != nil {
		q.t.Fatal(err)
	}
}

func (q queue) python(ctx context.Context, args ...string) error {
	cmd := exec.CommandContext(ctx, "python3", append([]string{"-B"}, args...)...)
	cmd.Env = append(os.Environ(), "PYTHONPATH=../../api/python:.", "RINGKV_NODES="+strings.Join(q.nodes, ","))
	cmd.Stderr = q.t.Output()
	return cmd.Run()
}

func (q queue) inPython(args ...string) {
	q.t.Helper()
	if err := q.python(q.t.Context(), append([]string{"worker.py"}, args...)...); err != nil {
		q.t.Fatal(err)
	}
}

// value is empty for an absent key.
func (q queue) value(key string) string {
	item, _ := q.c.Get(q.t.Context(), key)
	return string(item.Value)
}

// faulty does a job as its text says, and records each call. The first call of "slow" lasts until another worker has taken the job, and
// returns before the second one.
func (q queue) faulty(ctx context.Context, text string) (string, error) {
	counted, err := q.c.Transact(ctx, client.NewTxn().Add("calls/"+text, 1))
	if err != nil {
		return "", err
	}
	call := string(counted.Results[0].Value)
	if _, err := q.c.Put(ctx, "starts/"+text+"/"+call, []byte(time.Now().Format(time.RFC3339Nano))); err != nil {
		return "", err
	}
	await := func(key string) {
		for ctx.Err() == nil && q.value(key) == "" {
			time.Sleep(50 * time.Millisecond)
		}
	}
	switch {
	case text == "fatal":
		runtime.Goexit()
	case text == "failing", text == "flaky" && call == "1":
		err = fmt.Errorf("failure %s", call)
	case text == "slow" && call == "1":
		await("starts/slow/2")
		_, err = q.c.Put(ctx, "slow-returned", []byte("yes"))
	case text == "slow":
		await("slow-returned")
	}
	return text + " " + call, err
}

func TestWorkersInGo(t *testing.T) {
	tier.Search(t) // it waits for three leases
	t.Parallel()
	q := newQueue(t)
	q.testWorkers(q.inGo, func(ctx context.Context) error {
		return work(ctx, q.c, func(text string) (string, error) { return q.faulty(ctx, text) })
	})
}

func TestWorkersInPython(t *testing.T) {
	tier.Search(t)
	t.Parallel()
	if _, err := exec.LookPath("python3"); err != nil && os.Getenv("CI") == "" {
		t.Skip(err)
	}
	for _, file := range []string{"../../api/python/ringkv.py", "worker.py", "testdata/faulty.py"} {
		if _, err := os.Stat(file); err != nil { // the cache of go test notices only the files that the test touches
			t.Fatal(err)
		}
	}
	q := newQueue(t)
	q.inPython("create-index") // the definition is the same in both languages
	q.testWorkers(q.inPython, func(ctx context.Context) error { return q.python(ctx, "testdata/faulty.py") })
}

// testWorkers adds a job of each kind, and runs so many workers that two outlive the job "fatal". No worker may end with an error.
func (q queue) testWorkers(command func(...string), worker func(context.Context) error) {
	added := time.Now()
	command("add", "2", "delayed")
	command("add", "3600", "distant")
	command("add", "0", "flaky", "failing", "slow", "fatal")
	q.inGo("add", "0", "plain")
	ctx, stop := context.WithCancel(q.t.Context())
	var workers sync.WaitGroup
	defer workers.Wait()
	defer stop()
	for range maxAttempts + 2 {
		workers.Go(func() {
			if err := worker(ctx); err != nil && ctx.Err() == nil {
				q.t.Errorf("a worker has ended: %v", err)
			}
		})
	}
	(&fleet.Fleet{T: q.t}).Eventually("four jobs are done, and two are given up", func() bool {
		return q.value("jobs-done") == "4" && len(q.givenUp()) == 2
	})

	if got, want := q.givenUp(), []string{`failing 3 "failure 3"`, `fatal 3 ""`}; !slices.Equal(got, want) {
		q.t.Errorf("the workers have given up %q, want %q", got, want)
	}
	if got, want := q.results(), []string{"delayed 1", "flaky 2", "plain 1", "slow 2"}; !slices.Equal(got, want) {
		q.t.Errorf("the results are %q, want %q", got, want)
	}
	for text, want := range map[string]string{
		"plain": "1", "delayed": "1", "distant": "", "flaky": "2", "slow": "2", "failing": "3", "fatal": "3",
	} {
		if got := q.value("calls/" + text); got != want {
			q.t.Errorf("the job %s has run %q times, want %q", text, got, want)
		}
	}
	for call, earliest := range map[string]time.Time{
		"delayed/1": added.Add(2 * time.Second),
		"flaky/2":   q.start("flaky/1").Add(time.Second),
		"failing/3": q.start("failing/2").Add(2 * time.Second),
		"slow/2":    added.Add(timeout),
		"fatal/3":   added.Add(2 * timeout),
	} {
		if early := earliest.Sub(q.start(call)); early > 0 {
			q.t.Errorf("the call %s has started %v too early", call, early)
		}
	}
}

func (q queue) start(call string) time.Time {
	at, err := time.Parse(time.RFC3339, q.value("starts/"+call))
	if err != nil {
		q.t.Errorf("the call %s: %v", call, err)
	}
	return at
}

// givenUp returns the text, the attempts and the error of each job that an operator's query finds.
func (q queue) givenUp() (found []string) {
	for item, err := range q.c.Query(q.t.Context(), index, client.QueryOptions{Equal: []any{nil}}) {
		var j struct {
			job
			Error string
		}
		if err := errors.Join(err, item.JSON(&j)); err != nil {
			q.t.Error(err)
		}
		found = append(found, fmt.Sprintf("%s %d %q", j.Text, j.Attempts, j.Error))
	}
	return slices.Sorted(slices.Values(found))
}

func (q queue) results() (found []string) {
	for item, err := range q.c.List(q.t.Context(), client.ListOptions{Prefix: "results/"}) {
		if err != nil {
			q.t.Error(err)
		}
		found = append(found, string(item.Value))
	}
	return slices.Sorted(slices.Values(found))
}

func TestBadCommandsAddNothing(t *testing.T) {
	q := newQueue(t)
	for _, command := range []string{"", "add", "add 5", "add write letters", "add -1 write", "work now"} {
		if err := run(t.Context(), q.c, strings.Fields(command)); err == nil {
			t.Errorf("%q is accepted", command)
		}
	}
	if n, err := q.c.Count(t.Context(), jobs); n != 0 || err != nil {
		t.Errorf("the queue has %d jobs: %v", n, err)
	}
}
