package main

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
)

// The books after Ada, who had 100, has authorized 60.
const (
	held     = "ada 40, held 60, shop 0, deadlines 1"
	paid     = "ada 55, held 0, shop 45, deadlines 0"
	returned = "ada 100, held 0, shop 0, deadlines 0"
)

const authorization = "authorize a ada shop 60 1h"

// bank is a cluster in which Ada has 100.
type bank struct {
	t    *testing.T
	node *clienttest.Node
	c    *client.Client
}

func newBank(t *testing.T) *bank {
	t.Helper()
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	c, err := client.New(client.Config{Nodes: cluster.Addrs(), ReadTimeout: time.Minute, WriteTimeout: time.Minute})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	if _, err := c.Put(t.Context(), "available/ada", []byte("100")); err != nil {
		t.Fatal(err)
	}
	return &bank{t, cluster.Nodes[0], c}
}

// do runs a command, which must be refused if it begins with "!". "sweep 2h" is one round of a sweeper whose clock is 2 hours ahead.
func (b *bank) do(command string) {
	b.t.Helper()
	var want, err error
	command, refused := strings.CutPrefix(command, "!")
	if refused {
		want = errRefused
	}
	if text, ok := strings.CutPrefix(command, "sweep "); ok {
		ahead, _ := time.ParseDuration(text)
		err = sweep(b.t.Context(), b.c, time.Now().Add(ahead).In(time.FixedZone("west", -8*3600)))
	} else {
		err = run(b.t.Context(), b.c, strings.Split(command, " "))
	}
	if !errors.Is(err, want) {
		b.t.Errorf("%s: got %v, want %v", command, err, want)
	}
}

func (b *bank) want(books string) {
	b.t.Helper()
	numbers, deadlines := map[string]int64{}, 0
	for item, err := range b.c.List(b.t.Context(), client.ListOptions{}) {
		if err != nil {
			b.t.Fatal(err)
		}
		numbers[item.Key], _ = item.Int()
		if strings.HasPrefix(item.Key, "deadlines/") {
			deadlines++
		}
	}
	got := fmt.Sprintf("ada %d, held %d, shop %d, deadlines %d", numbers["available/ada"], numbers["held/ada"], numbers["available/shop"], deadlines)
	if got != books {
		b.t.Errorf("got %s, want %s", got, books)
	}
}

// atNextCommit passes the next transaction to fn, which reports whether it has answered.
func (b *bank) atNextCommit(fn func(http.ResponseWriter, *http.Request) bool) {
	var called atomic.Bool
	b.node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		return r.URL.Path == api.PathTxn && called.CompareAndSwap(false, true) && fn(w, r)
	})
	b.t.Cleanup(func() {
		if !called.Load() {
			b.t.Error("no transaction was sent")
		}
	})
}

// TestCommands runs each command twice, since a retry must get the same answer and change nothing.
func TestCommands(t *testing.T) {
	for name, c := range map[string]struct{ commands, books string }{
		"not yet due":     {"sweep 59m", held},
		"capture a part":  {"capture a 45, !capture a 15, !void a, sweep 2h, " + authorization, paid},
		"capture all":     {"capture a 60", "ada 40, held 0, shop 60, deadlines 0"},
		"void":            {"void a, !capture a 45, sweep 2h, " + authorization, returned},
		"expire":          {"sweep 61m, !capture a 45, !void a, " + authorization, returned},
		"only due ones":   {"authorize b ada shop 40 1m, sweep 2m", held},
		"first deadline":  {"authorize a ada shop 60 9h, sweep 2h", returned},
		"overdue":         {"void a, authorize b ada shop 60 1ns, !capture b 45", returned},
		"too little":      {"!authorize b ada shop 41 1h, !authorize c bob shop 1 1h, !void b, !capture b 1, !void d", held},
		"other terms":     {"!authorize a ada shop 10 1h, !authorize a ada bob 60 1h, !authorize a bob shop 60 1h", held},
		"bad capture":     {"!capture a 61, !capture a 0, !capture a -1, !capture a 1.5, !capture a, !capture b 1", held},
		"bad hold":        {"!authorize b ada shop -1 1h, !authorize b ada shop 0 1h, !authorize b ada shop 1 0s, !authorize b ada  1 1h", held},
		"not UTF-8":       {"!authorize b ada caf\xe9 1 1h, !capture b 1", held},
		"pay the payer":   {"authorize b ada ada 10 1h, capture b 4", held},
		"after a refusal": {"!authorize b ada shop 60 1h, void a, !authorize b ada shop 60 1h, authorize c ada shop 60 1h", held},
	} {
		t.Run(name, func(t *testing.T) {
			b := newBank(t)
			for command := range strings.SplitSeq(authorization+", "+c.commands, ", ") {
				b.do(command)
				b.do(command)
			}
			b.want(c.books)
		})
	}
}

// TestRaces lets the winner run between the loser's read of the hold and its commit.
func TestRaces(t *testing.T) {
	for _, c := range []struct{ winner, loser, books string }{
		{"sweep 2h", "!capture a 45", returned},
		{"capture a 45", "sweep 2h", paid},
		{"sweep 2h", "sweep 2h", returned},
		{"capture a 45", "capture a 45", paid},
		{"capture a 45", "!void a", paid},
		{"authorize b ada shop 10 1h", "authorize b ada shop 10 2h", "ada 30, held 70, shop 0, deadlines 2"},
	} {
		t.Run(c.winner+" before "+c.loser, func(t *testing.T) {
			b := newBank(t)
			b.do(authorization)
			b.atNextCommit(func(http.ResponseWriter, *http.Request) bool {
				b.do(c.winner)
				return false
			})
			b.do(c.loser)
			b.want(c.books)
		})
	}
}

// A capture was sent in time, and its process was killed. Its transaction commits only while the retry, which is too late, is under way.
func TestLateRetryReportsTheEarlierCapture(t *testing.T) {
	b := newBank(t)
	b.do("authorize a ada shop 60 1ns")
	b.atNextCommit(func(http.ResponseWriter, *http.Request) bool {
		earlier := client.NewTxn().Patch("holds/a", map[string]any{"state": captured, "captured": 45})
		if _, err := b.c.Transact(t.Context(), earlier); err != nil {
			t.Error(err)
		}
		return false
	})
	b.do("capture a 45")
}

func TestLostAnswersDoubleNothing(t *testing.T) {
	for last, books := range map[string]string{"capture a 45": paid, "void a": returned, "sweep 2h": returned} {
		b := newBank(t)
		for _, command := range []string{authorization, last} {
			b.atNextCommit(func(_ http.ResponseWriter, r *http.Request) bool {
				b.node.Answer(httptest.NewRecorder(), r)
				panic(http.ErrAbortHandler)
			})
			b.do(command)
		}
		b.want(books)
	}
}

func TestDamagedHoldDelaysNoOther(t *testing.T) {
	b := newBank(t)
	for i := range 10 {
		b.do(fmt.Sprintf("authorize %d ada shop 10 1h", i))
	}
	if _, err := b.c.Transact(t.Context(), client.NewTxn().Put("holds/0", []byte("no JSON")).Delete("holds/1")); err != nil {
		t.Fatal(err)
	}
	err := sweep(t.Context(), b.c, time.Now().Add(2*time.Hour))
	for _, name := range []string{"hold 0", "hold 1"} {
		if !strings.Contains(fmt.Sprint(err), name) {
			t.Errorf("the sweep does not report %s: %v", name, err)
		}
	}
	b.want("ada 80, held 20, shop 0, deadlines 2")
}
