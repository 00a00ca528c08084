package client_test

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

func (m *market) keys() (keys []string) {
	m.t.Helper()
	for item, err := range m.c.List(m.t.Context(), client.ListOptions{KeysOnly: true}) {
		if err != nil {
			m.t.Fatal(err)
		}
		keys = append(keys, item.Key)
	}
	return keys
}

func TestDeleteJournal(t *testing.T) {
	const key = "ledger/{1}"
	type (
		options = client.DeleteJournalOptions
		result  = client.DeleteJournalResult
	)
	deleted, old := result{Deleted: true, Entries: 600}, options{OlderThan: minute(601), Stamp: "at"}
	recent := `{"at":"` + minute(601).Format(time.RFC3339) + `"}`
	put := func(key, value string) *client.Txn { return managedTxn().Put(key, []byte(value)) }
	position := func(text string) *client.Txn {
		return managedTxn().PutAs("a/{1}", keyformat.TypePosition, []byte(text))
	}
	empty := func() *client.Txn {
		return managedTxn().DeleteRange(client.Range{Prefix: key + "/", End: client.EntryKey(key, 2) + "/"}).
			DeleteRange(client.Range{Prefix: key + "/", Start: client.EntryKey(key, 3)})
	}
	for name, test := range map[string]struct {
		first *client.Txn
		opts  options
		want  result
		err   error
	}{
		"handled":        {want: deleted},
		"unmarked":       {first: put(key, "600"), want: deleted},
		"expired":        {first: empty(), want: result{Deleted: true}},
		"only positions": {first: empty().Delete(key), want: result{Deleted: true}},
		"may return":     {first: empty().Delete(key), opts: old},
		"balance":        {first: empty().Put(key, []byte("600")), err: client.ErrInvalid},
		"old":            {opts: old, want: deleted},
		"dry run":        {opts: options{DryRun: true}, want: deleted},
		"recent":         {opts: options{OlderThan: minute(600), Stamp: "at"}, want: result{Active: true}},
		"backdated":      {first: put(client.EntryKey(key, 9), recent), opts: old, want: result{Active: true}},
		"unreadable":     {first: put(client.EntryKey(key, 9), `{"at":7}`), opts: old, err: client.ErrInvalid},
		"unknown age":    {first: client.NewTxn().Delete(client.EntryKey(key, 600)), opts: old, err: client.ErrInvalid},
		"not handled":    {first: position("599@0"), opts: options{Positions: []string{"b/"}}, want: result{HeldBy: "a/"}},
		"old group":      {first: put("b/{1}", "599.0"), want: result{HeldBy: "b/"}},
		"no position":    {first: defined("c/", keyformat.Active), want: result{HeldBy: "c/"}},
		"other journal":  {first: position("600@f00d"), err: client.ErrJournalChanged},
		"other version":  {first: put("b/{1}", "600.99999"), err: client.ErrJournalChanged},
		"counter behind": {first: put(client.EntryKey(key, 700), ""), err: client.ErrInvalid},
		"no counter":     {first: managedTxn().Delete(key), err: client.ErrInvalid},
	} {
		testnet.Run(t, name, func(t *testing.T) {
			m := newMarket(t)
			m.c = m.c.WithPrefix("team/")
			m.stampedJournal(key, 600, everyEntry)
			m.placeGroup("a/", "600@0")
			m.placeGroup("b/", "600.0")
			m.commit(put("a/problems/{1}", "").Add("a/group/ended", 7))
			if test.first != nil {
				m.commit(test.first)
			}
			left, ended := m.keys(), int64(7)
			if test.want.Deleted && !test.opts.DryRun {
				left, ended = []string{"a/group/ended", "a/group/journals", "b/group/journals", client.EntryKey(key, 2) + "/note"}, 607
			}
			got, err := m.c.DeleteJournal(t.Context(), key, test.opts)
			if !errors.Is(err, test.err) || got != test.want || !slices.Equal(m.keys(), left) {
				t.Errorf("got %+v, %v, and %d keys; want %+v, %v, and %d", got, err, len(m.keys()), test.want, test.err, len(left))
			}
			tally, _ := m.c.Get(t.Context(), "a/group/ended")
			if n, _ := tally.Int(); n != ended || tally.ContentType != keyformat.TypeGroup {
				t.Errorf("the tally is %d of type %q, want %d", n, tally.ContentType, ended)
			}
		})
	}
}

// Another delete comes just before the last step. Without a counter, only the position's version shows that.
func TestTwoDeletesCountAJournalOnce(t *testing.T) {
	for name, first := range map[string]*client.Txn{
		"whole":          client.NewTxn().Delete(client.EntryKey(retained, 1)),
		"only positions": managedTxn().Delete(client.EntryKey(retained, 1)).Delete(retained),
	} {
		testnet.Run(t, name, func(t *testing.T) {
			m := newMarket(t)
			m.stampedJournal(retained, 1, everyEntry)
			m.placeGroup("a/", "1@0")
			m.commit(first)
			var raced atomic.Bool
			m.cluster.Nodes[0].Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
				if r.Header.Get(api.HeaderIdempotencyKey) != "" && !raced.Swap(true) {
					_, _ = m.c.DeleteJournal(t.Context(), retained, client.DeleteJournalOptions{})
				}
				return false
			})
			got, err := m.c.DeleteJournal(t.Context(), retained, client.DeleteJournalOptions{})
			if ended := m.number("a/group/ended"); got != (client.DeleteJournalResult{}) || err != nil || ended != 1 {
				t.Errorf("got %+v, %v, and the tally %d", got, err, ended)
			}
		})
	}
}

func TestAppendDuringADeleteKeepsTheJournal(t *testing.T) {
	for before := range int64(2) { // the trim, or the last transaction
		testnet.Virtual(t, func(t *testing.T) {
			m := newMarket(t)
			m.append("{1}", 3)
			m.beforeRequest(api.PathTxn, before+1, func() { m.append("{1}", 1) })
			got, err := m.c.DeleteJournal(t.Context(), "ledger/{1}", client.DeleteJournalOptions{NoConsumers: true})
			if want := (client.DeleteJournalResult{Active: true, Entries: 2 * before}); got != want || err != nil || m.number("ledger/{1}") != 4 {
				t.Errorf("got %+v, %v; want %+v", got, err, want)
			}
		})
	}
}

// A restore adds an entry between the trim and the last transaction. A key that is no entry lies among the entries.
func TestRestoreDuringADeleteLeavesNoEntry(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.append("{1}", 3)
		note := client.EntryKey("ledger/{1}", 2) + ".note"
		m.commit(client.NewTxn().Put(note, nil))
		m.beforeRequest(api.PathTxn, 2, func() { m.commit(client.NewTxn().Put(client.EntryKey("ledger/{1}", 1), nil)) })
		got, err := m.c.DeleteJournal(t.Context(), "ledger/{1}", client.DeleteJournalOptions{})
		if keys := m.keys(); !got.Deleted || err != nil || !slices.Equal(keys, []string{note}) {
			t.Errorf("got %+v, %v; these keys are left: %q", got, err, keys)
		}
	})
}

// A slow worker has read entry 1 without a position. Another one handles it, and the journal is deleted.
func TestSlowWorkerLeavesNoTraceOfADeletedJournal(t *testing.T) {
	for name, failure := range map[string]error{"commit": nil, "problem": errors.New("no such parcel")} {
		testnet.Run(t, name, func(t *testing.T) {
			m := newMarket(t)
			m.create(pointsGroup)
			m.append("{1}", 1)
			var runs atomic.Int64
			m.start(m.c, pointsGroup, func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
				if runs.Add(1) > 1 {
					return countEntry(ctx, tx, e)
				}
				time.Sleep(10 * time.Second)
				tx.Add("points/twice", 1)
				return failure
			})
			time.Sleep(time.Second)
			m.commit(client.NewTxn().Put("points/at/{1}", []byte("1.0")))
			if r, err := m.c.DeleteJournal(t.Context(), "ledger/{1}", client.DeleteJournalOptions{Positions: []string{"points/at/"}}); !r.Deleted {
				t.Fatal(r, err)
			}
			m.wantPoints(time.Minute, map[string]int64{"twice": 0})
			m.wantListed()
			m.append("{1}", 2)
			m.wantPoints(time.Second, map[string]int64{"{1}": 2})
			m.wantReported()
		})
	}
}

func TestGroupConsumesOneFolder(t *testing.T) {
	for prefix, path := range map[string]string{"": "../../ledger/", "team/": "../../ledger/", "eu-": "../../eu-ledger/"} {
		testnet.Run(t, "prefix "+prefix, func(t *testing.T) {
			m := newMarket(t)
			whole := m.c
			m.c = withOptionalPrefix(whole, prefix)
			m.commit(client.NewTxn().Append("ledger/{7}", nil).Append("invoices/{7}", nil))
			m.start(m.c, pointsGroup, countEntry)
			m.wantPoints(time.Second, map[string]int64{"{7}": 1})
			if item, err := m.c.Get(t.Context(), "points/at/group/journals"); !strings.Contains(string(item.Value), `"journals":"`+path+`"`) {
				t.Errorf("the group has stored %q: %v", item.Value, err)
			}
			if _, err := whole.JournalStatus(t.Context(), client.Group{Journals: prefix + "ledger/", Positions: prefix + "points/at/"}, "{7}"); err != nil {
				t.Errorf("without the client's prefix: %v", err)
			}
			other := client.Group{Journals: "invoices/", Positions: pointsGroup.Positions}
			_, trimErr := m.c.Trim(t.Context(), "invoices/{7}", client.TrimOptions{Keep: 1, Positions: []string{other.Positions}})
			_, statusErr := m.c.JournalStatus(t.Context(), other, "{7}")
			for _, err := range []error{
				m.c.Consume(t.Context(), other, countEntry), m.c.Resume(t.Context(), other, m.status("{7}"), client.JournalStart()), trimErr, statusErr,
			} {
				if !errors.Is(err, client.ErrInvalid) || !strings.Contains(err.Error(), `in "ledger/", not those in "invoices/"`) {
					t.Errorf("got %v", err)
				}
			}
		})
	}
}

// Both start before either has stored its folder.
func TestOneOfTwoFoldersIsRefused(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		ctx, stop := context.WithTimeout(t.Context(), time.Minute)
		defer stop()
		ended := make(chan error)
		for _, folder := range []string{"orders/", "invoices/"} {
			go func() { ended <- m.c.Consume(ctx, client.Group{Journals: folder, Positions: "at/"}, countEntry) }()
		}
		if first, second := <-ended, <-ended; !errors.Is(first, client.ErrInvalid) || !errors.Is(second, context.DeadlineExceeded) {
			t.Errorf("the workers have returned %v and %v", first, second)
		}
	})
}

// The tests of the Python client read the same spellings. An empty time means that the stamp is unreadable.
func TestSpellingsOfStamps(t *testing.T) {
	var spellings map[string]string
	text, err := os.ReadFile("testdata/stamps.json")
	if err := errors.Join(err, json.Unmarshal(text, &spellings)); err != nil || len(spellings) == 0 {
		t.Fatal(err)
	}
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.append("{1}", 1)
		for stamp, want := range spellings {
			m.commit(client.NewTxn().PutJSON(client.EntryKey("ledger/{1}", 1), map[string]string{"at": stamp}))
			at, _ := time.Parse(time.RFC3339, want)
			before, err := m.c.Seek(t.Context(), "ledger/{1}", "at", at)
			after, _ := m.c.Seek(t.Context(), "ledger/{1}", "at", at.Add(time.Microsecond))
			if want == "" && !errors.Is(err, client.ErrInvalid) || want != "" && (before != client.JournalStart() || after.Number != 1) {
				t.Errorf("%q: the positions at and after %q are %v and %v: %v", stamp, want, before, after, err)
			}
		}
	})
}

func TestTrimNamesAStampThatIsNotOld(t *testing.T) {
	const key = "ledger/{1}"
	for stamp, want := range map[string]string{
		`{"at":"2999-01-01T00:00:00Z"}`:         "",
		`{"at":"04.05.2026"}`:                   `entry 3 has the unreadable stamp "04.05.2026"`,
		`{"at":"2026-05-04 12:00:00"}`:          "has no zone",
		`{"time":"2026-05-04T12:00:00Z"}`:       `entry 3 has no member "at"`,
		`{"at":"2026-05-04"}`:                   "", // that day has not ended
		`{"at":"2026-05-04 14:00:00.25+01:00"}`: "",
	} {
		testnet.Run(t, stamp, func(t *testing.T) {
			m := newMarket(t)
			m.stampedJournal(key, 100, func(int64) bool { return true })
			m.commit(client.NewTxn().Put(client.EntryKey(key, 3), []byte(stamp)))
			got, err := m.c.Trim(t.Context(), key, client.TrimOptions{OlderThan: minute(60), Stamp: "at", NoConsumers: true})
			if got.Deleted != 2 || (err == nil) != (want == "") || err != nil && !strings.Contains(err.Error(), want) ||
				(got.FutureStamp.Year() == 2999) != strings.Contains(stamp, "2999") {
				t.Errorf("got %+v, %v", got, err)
			}
		})
	}
}

// A balance lies beside its journal. Nobody has ever appended to it.
func TestJournalDeleteKeepsABalance(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.commit(client.NewTxn().Add("ledger/{7}:balance", 90))
		_, err := m.c.DeleteJournal(t.Context(), "ledger/{7}:balance", client.DeleteJournalOptions{})
		if got := m.number("ledger/{7}:balance"); got != 90 || err == nil || !strings.Contains(err.Error(), `run "ringkv journal adopt"`) {
			t.Errorf("the balance is %d, want 90; DeleteJournal returned %v", got, err)
		}
	})
}

func TestJournalWhoseHandledEntriesHaveExpiredCanBeDeleted(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		m := newMarket(t)
		m.start(m.c, pointsGroup, countEntry)
		m.wantPoints(time.Second, m.fill(1, 2))
		m.commit(client.NewTxn().DeleteRange(client.Range{Prefix: "ledger/{0}/"}))
		if r, err := m.c.DeleteJournal(t.Context(), "ledger/{0}", client.DeleteJournalOptions{Positions: []string{pointsGroup.Positions}}); !r.Deleted {
			t.Errorf("got %+v, %v", r, err)
		}
	})
}
