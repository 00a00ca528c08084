package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"net/http/httptest"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// journal is a journal in a mock cluster. The value of an entry is its number.
type journal struct {
	t         *testing.T
	cluster   *clienttest.Cluster
	c         *client.Client
	key       string
	positions []client.JournalPosition // by number
}

func newJournal(t *testing.T, nodes int) *journal {
	cluster := newCluster(t, nodes)
	c := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true})
	return &journal{t: t, cluster: cluster, c: c, key: "log/{1}", positions: make([]client.JournalPosition, 1)}
}

func (j *journal) transact(t *client.Txn) []client.OpResult {
	j.t.Helper()
	r, err := j.c.Transact(j.t.Context(), t)
	if err != nil {
		j.t.Error(err)
		return nil
	}
	return r.Results
}

// setCounter returns a transaction that changes the counter of a journal, as a failover or a restore of the whole cluster can.
func setCounter(key, value string) *client.Txn {
	return client.NewTxn(client.Managed()).PutAs(key, keyformat.AdoptedID.CounterType(), []byte(value))
}

// append adds n entries, one transaction for each.
func (j *journal) append(n int, opts ...client.AppendOption) {
	for range n {
		number := len(j.positions)
		for _, r := range j.transact(client.NewTxn().Append(j.key, []byte(strconv.Itoa(number)), opts...)) {
			j.positions = append(j.positions, client.JournalPosition{Number: int64(number), Version: r.Version})
		}
	}
}

func (j *journal) entry(n int64) string { return client.EntryKey(j.key, n) }

// read returns the values of the next n entries, or of those up to the end or an error, and that error.
func read(entries iter.Seq2[client.Entry, error], n int) (string, error) {
	var values []string
	for e, err := range entries {
		if err != nil {
			return strings.Join(values, " "), err
		}
		if values = append(values, string(e.Value)); len(values) == n {
			break
		}
	}
	return strings.Join(values, " "), nil
}

// follow starts to follow the journal. The function returns the next entry, and fails the test unless it has this number.
func (j *journal) follow(after client.JournalPosition) (next func() (client.Entry, error, bool), want func(number int)) {
	ctx, cancel := context.WithTimeout(j.t.Context(), 100*time.Hour)
	next, stop := iter.Pull2(j.c.Follow(ctx, j.key, after))
	j.t.Cleanup(cancel)
	j.t.Cleanup(stop)
	return next, func(number int) {
		j.t.Helper()
		if e, err, _ := next(); err != nil || e.Position.Number != int64(number) || string(e.Value) != strconv.Itoa(number) {
			j.t.Fatalf("got %v %q, %v; want entry %d", e.Position, e.Value, err, number)
		}
	}
}

func TestFollowFindsGapsAndChanges(t *testing.T) {
	remove := func(numbers ...int64) func(*journal) {
		return func(j *journal) {
			for _, n := range numbers {
				j.transact(client.NewTxn().Delete(j.entry(n)))
			}
		}
	}
	put := func(suffix, value string) func(*journal) {
		return func(j *journal) { j.transact(client.NewTxn(client.Managed()).Put(j.key+suffix, []byte(value))) }
	}
	foreign := func(j *journal) {
		txn := client.NewTxn()
		for i := range 600 { // more than a page
			txn.Put(fmt.Sprint(j.entry(2), "/", i), nil)
		}
		for _, suffix := range []string{"/5", "/0000000000000000000", "/9999999999999999999", "/000000000000000000x", "/00000000000000000005", "0"} {
			txn.Put(j.key+suffix, nil)
		}
		j.transact(txn)
	}
	removeCounter := func(j *journal) { j.transact(client.NewTxn(client.Managed()).Delete(j.key)) }
	expire := func(j *journal) {
		j.append(1, client.TTL(time.Hour))
		j.append(1)
		j.cluster.Advance(time.Hour)
	}
	for name, c := range map[string]struct {
		after  int // of four entries
		change func(*journal)
		want   string
		err    error
		first  int64
	}{
		"all":                        {change: remove(), want: "1 2 3 4"},
		"at the end":                 {after: 4, change: remove()},
		"foreign keys":               {after: 2, change: foreign, want: "3 4"},
		"foreign keys, no position":  {change: foreign, want: "1 2 3 4"},
		"trimmed, no position":       {change: remove(1, 2), want: "3 4"},
		"empty, no position":         {change: remove(1, 2, 3, 4)},
		"trimmed up to the position": {after: 2, change: remove(1, 2), want: "3 4"},
		"empty, at the end":          {after: 4, change: remove(1, 2, 3, 4)},
		"trimmed beyond":             {after: 1, change: remove(1, 2), err: client.ErrTrimmed, first: 3},
		"empty":                      {after: 1, change: remove(1, 2, 3, 4), err: client.ErrTrimmed, first: 5},
		"a hole":                     {change: remove(3), want: "1 2", err: client.ErrTrimmed, first: 4},
		"the last is gone":           {change: remove(4), want: "1 2 3", err: client.ErrTrimmed, first: 5},
		"expired":                    {after: 3, change: expire, want: "4", err: client.ErrTrimmed, first: 6},
		"replaced at the position":   {after: 2, change: put("/0000000000000000002", "2"), err: client.ErrJournalChanged},
		"replaced before":            {after: 2, change: put("/0000000000000000001", "1"), want: "3 4"},
		"lower counter":              {after: 4, change: put("", "3"), err: client.ErrJournalChanged},
		"absent counter":             {after: 1, change: removeCounter, err: client.ErrJournalChanged},
		"absent journal":             {change: func(j *journal) { j.key = "other/{1}" }},
		"no counter":                 {change: put("", "text"), err: client.ErrInvalid},
		"no tag":                     {change: func(j *journal) { j.key = "log" }, err: client.ErrInvalid},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			j := newJournal(t, 1)
			j.c = j.c.WithPrefix("app/")
			j.append(4)
			c.change(j)
			check := func(entries iter.Seq2[client.Entry, error], want error) {
				t.Helper()
				got, err := read(entries, 0)
				if got != c.want || !errors.Is(err, want) || err != nil && !errors.As(err, new(*client.Error)) {
					t.Errorf("got %q, %v; want %q, %v", got, err, c.want, want)
				}
				if trimmed, ok := errors.AsType[*client.TrimmedError](err); ok && trimmed.First != c.first {
					t.Errorf("%v; want entry %d", err, c.first)
				}
			}
			check(j.c.Entries(t.Context(), j.key, j.positions[c.after]), c.err)
			ctx, cancel := context.WithTimeout(t.Context(), 12*time.Second)
			defer cancel()
			if c.err == nil {
				c.err = context.DeadlineExceeded
			}
			check(j.c.Follow(ctx, j.key, j.positions[c.after]), c.err)
		})
	}
}

// TestFollowWithEveryPartialPage appends entries 3 to 5 during each read of Follow. If that read is a listing, it shows each subset of them.
func TestFollowWithEveryPartialPage(t *testing.T) {
	testnet.Run(t, "all", func(t *testing.T) {
		j := newJournal(t, 1)
		for i := range 3 * 3 * 4 * 8 {
			trimmed, after, step, hidden := i%3, i/3%3, i/9%4, i/36
			j.key, j.positions = fmt.Sprintf("log/{%d}", i), j.positions[:1]
			j.append(2)
			for n := range trimmed {
				j.transact(client.NewTxn().Delete(j.entry(int64(n + 1))))
			}
			j.appendDuringRead(step, hidden)
			want, wantErr := []string{"1", "2", "3", "4", "5"}[max(trimmed, after):], error(nil)
			if after > 0 && trimmed > after {
				want, wantErr = nil, client.ErrTrimmed
			}
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			got, err := read(j.c.Follow(ctx, j.key, j.positions[after]), len(want))
			cancel()
			gap, ok := errors.AsType[*client.TrimmedError](err)
			if got != strings.Join(want, " ") || !errors.Is(err, wantErr) || ok && gap.First != 3 {
				t.Fatalf("got %q, %v; want %q, %v (trimmed %d, after %d, step %d, hidden %03b)", got, err, want, wantErr, trimmed, after, step, hidden)
			}
		}
	})
}

// appendDuringRead appends entries 3 to 5 during a read of keys, counted from 0. hidden has a bit for each that this read does not show.
func (j *journal) appendDuringRead(step, hidden int) {
	var reads atomic.Int64
	node := j.cluster.Nodes[0]
	node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.Method != http.MethodGet || !strings.HasPrefix(r.URL.Path, api.PathKV) || reads.Add(1) != int64(step+1) {
			return false
		}
		j.transact(client.NewTxn().Append(j.key, []byte("3")).Append(j.key, []byte("4")).Append(j.key, []byte("5")))
		if r.URL.Path != api.PathKV {
			return false
		}
		whole := httptest.NewRecorder()
		node.Answer(whole, r)
		var page api.ListPage
		if err := json.Unmarshal(whole.Body.Bytes(), &page); err != nil {
			j.t.Error(err)
		}
		page.Items = slices.DeleteFunc(page.Items, func(it api.Item) bool { return it.Value[0] >= '3' && hidden>>(it.Value[0]-'3')&1 == 1 })
		_ = json.NewEncoder(w).Encode(page)
		return true
	})
}

func TestFollowSurvivesAPauseLongerThanTheChangeLog(t *testing.T) {
	testnet.Run(t, "pause", func(t *testing.T) {
		j := newJournal(t, 1)
		j.append(1)
		_, want := j.follow(client.JournalPosition{})
		want(1)
		synctest.Wait()
		node := j.cluster.Nodes[0]
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == api.PathWatch {
				clienttest.WriteProblem(w, r, api.ErrUnavailable)
			}
			return r.URL.Path == api.PathWatch
		})
		node.CloseClientConnections()
		time.Sleep(time.Minute)
		j.append(1020) // more than a page
		j.cluster.ForgetChanges()
		node.Intercept(nil)
		time.Sleep(time.Minute)
		for n := 2; n <= 1021; n++ {
			want(n)
		}
		time.AfterFunc(time.Second, func() { j.append(1) })
		start := time.Now()
		if want(1022); time.Since(start) > 2*time.Second {
			t.Errorf("no new watch has woken it: it took %v", time.Since(start))
		}
	})
}

func TestFollowNoticesAChangeBetweenPages(t *testing.T) {
	testnet.Run(t, "change", func(t *testing.T) {
		j := newJournal(t, 1)
		j.append(1001)
		next, want := j.follow(client.JournalPosition{})
		for n := 1; n <= 1000; n++ {
			want(n)
		}
		j.transact(client.NewTxn().Put(j.entry(1000), []byte("restored")))
		if _, err, _ := next(); !errors.Is(err, client.ErrJournalChanged) {
			t.Error(err)
		}
	})
}

func TestFollowPollsWithoutAWatch(t *testing.T) {
	testnet.Run(t, "refused", func(t *testing.T) {
		j := newJournal(t, 1)
		j.cluster.Nodes[0].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if r.URL.Path == api.PathWatch {
				clienttest.WriteProblem(w, r, api.ErrForbidden)
			}
			return r.URL.Path == api.PathWatch
		})
		_, want := j.follow(client.JournalPosition{})
		time.AfterFunc(6*time.Second, func() { j.append(1) })
		start := time.Now()
		if want(1); time.Since(start).Round(time.Second) != 10*time.Second {
			t.Errorf("the second poll came after %v", time.Since(start))
		}
	})
}

func TestFollowOutlastsAnOutage(t *testing.T) {
	testnet.Run(t, "outage", func(t *testing.T) {
		j := newJournal(t, 2)
		j.append(1)
		next, want := j.follow(client.JournalPosition{})
		want(1)
		j.append(1)
		for _, node := range j.cluster.Nodes {
			node.Freeze()
		}
		time.AfterFunc(5*time.Minute, j.cluster.Nodes[1].Thaw)
		want(2)

		j.append(1)
		refuse := func(err error) {
			j.cluster.Nodes[1].Intercept(func(w http.ResponseWriter, r *http.Request) bool {
				clienttest.WriteProblem(w, r, err)
				return true
			})
		}
		refuse(api.ErrUnavailable)
		time.AfterFunc(time.Minute, func() { refuse(api.ErrForbidden) })
		if _, err, _ := next(); !errors.Is(err, client.ErrForbidden) {
			t.Error(err)
		}
	})
}

func TestFollowEndsWithItsClient(t *testing.T) {
	testnet.Run(t, "close", func(t *testing.T) {
		j := newJournal(t, 1)
		time.AfterFunc(time.Second, func() { _ = j.c.Close() })
		if _, err := read(j.c.Follow(t.Context(), j.key, client.JournalPosition{}), 0); !errors.Is(err, client.ErrClosed) {
			t.Error(err)
		}
	})
}

func TestJournalPositionText(t *testing.T) {
	for _, text := range []string{"42.311", "42.0", "0.0", "start", "9223372036854775807.1"} {
		var p client.JournalPosition
		err := json.Unmarshal([]byte(`"`+text+`"`), &p)
		if again, _ := json.Marshal(p); err != nil || string(again) != `"`+text+`"` {
			t.Errorf("%s became %s: %v", text, again, err)
		}
	}
	for _, text := range []string{"", "42", "42.", ".3", "-1.3", "+1.3", "0.3", "1.2.3", "1.3\n", "9223372036854775808.1", "1.9007199254740992"} {
		if p, err := client.ParseJournalPosition(text); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("%q is %v: %v", text, p, err)
		}
	}
}
