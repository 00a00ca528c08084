package systemtest

import (
	"fmt"
	"net/http"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/fleet"
)

const (
	orderDocument   = "ledger/order"
	paymentsJournal = "ledger/payments/{7}"
	trimmedJournal  = "ledger/events/{8}"
)

// journalEntry is an entry as a follower has got it from a released build.
type journalEntry struct {
	Position client.JournalPosition `json:"position"`
	Value    string                 `json:"value"`
}

// ledgers writes journals and JSON documents with every operation and condition of feature level 14. Each request is recorded with its
// idempotency key, so the stored outcomes are read again too.
func (w *writer) ledgers() {
	w.t.Helper()
	w.put(orderDocument, "?ttl=87600h", "application/json", `{"status":"new","hold":true,"big":12345678901234567890,"items":[{"count":2}]}`)
	w.put("ledger/article", "", "application/json", `{"stock":3}`)
	w.put("ledger/credit/{7}", "", "text/plain", "150")
	w.put("ledger/text", "", "text/plain", "no JSON")
	const (
		pay = `{"op":"add","key":"ledger/credit/{7}","by":-60,"min":0},{"op":"add","key":"ledger/article","field":"/stock","by":-1,"min":0},` +
			`{"op":"append","key":"` + paymentsJournal + `","json":{"paid":60},"include":{"balance":"ledger/credit/{7}"},"stamp":"at"}`
		event = `{"op":"append","key":"` + trimmedJournal + `","value":"event","content_type":"text/plain","ttl":"87600h"}`
	)
	for i, c := range []struct {
		status int
		body   string
	}{
		{http.StatusOK, `{"if":[{"key":"ledger/order","field":"/status","json":"new"},{"key":"ledger/order","field":"/hold","exists":true},` +
			`{"key":"ledger/order","field":"/note","exists":false},{"key":"ledger/order","field":"/items/0/count","min":1,"max":2}],` +
			`"then":[{"op":"patch","key":"ledger/order","json":{"status":"paid","hold":null}},` + pay + `]}`},
		{http.StatusOK, `{"if":[{"key":"ledger/credit/{7}","min":60}],"then":[` + pay + `],"protocol":"2pc"}`},
		{http.StatusPreconditionFailed, `{"if":[{"key":"ledger/order","field":"/status","json":"new"}],"then":[` + event + `]}`},
		{http.StatusPreconditionFailed, `{"then":[{"op":"patch","key":"ledger/text","json":{"a":1}}]}`},
		{http.StatusOK, `{"then":[` + event + `,` + event + `,` + event + `]}`},
	} {
		x := exchange{Method: http.MethodPost, Path: "/v1/txn", Header: map[string]string{"Idempotency-Key": fmt.Sprint("ledger-", i)}, Body: c.body}
		w.do(c.status, x)
		w.keep(c.status, x)
	}
	patch := exchange{Method: http.MethodPatch, Path: keyPath(orderDocument), Body: `{"note":"arrived broken"}`, Header: map[string]string{
		"Content-Type": "application/merge-patch+json", "Idempotency-Key": "ledger-patch",
	}}
	w.do(http.StatusOK, patch)
	w.keep(http.StatusOK, patch)
	w.do(http.StatusNoContent, exchange{Method: http.MethodDelete, Path: keyPath(client.EntryKey(trimmedJournal, 1))})
	w.keep(http.StatusOK, exchange{Method: http.MethodGet, Path: keyPath(orderDocument)})
	w.keep(http.StatusOK, exchange{Method: http.MethodGet, Path: "/v1/kv?prefix=ledger/"})

	c := w.f.Client()
	defer c.Close()
	w.record.Journals = make(map[string][]journalEntry)
	for _, key := range []string{paymentsJournal, trimmedJournal} {
		w.record.Journals[key] = entriesAfter(w.t, c, key, client.JournalPosition{})
	}
}

func entriesAfter(t *testing.T, c *client.Client, key string, after client.JournalPosition) (entries []journalEntry) {
	t.Helper()
	for e, err := range c.Entries(t.Context(), key, after) {
		if err != nil {
			t.Fatalf("entries of %s after %v: %v", key, after, err)
		}
		entries = append(entries, journalEntry{e.Position, string(e.Value)})
	}
	return entries
}

// checkLedgers checks that a follower continues at a position of the release, and that appends and patches build on the released data.
func checkLedgers(t *testing.T, f *fleet.Fleet, r *record) {
	t.Helper()
	if r.Journals == nil {
		return
	}
	c := f.Client()
	defer c.Close()
	for key, want := range r.Journals {
		if got := entriesAfter(t, c, key, client.JournalPosition{}); len(want) == 0 || !slices.Equal(got, want) {
			t.Fatalf("%s has %v, want %v", key, got, want)
		}
		if _, err := c.Transact(t.Context(), client.NewTxn().AppendJSON(key, "next")); err != nil {
			t.Fatalf("append to %s: %v", key, err)
		}
		last := want[len(want)-1].Position
		if got := entriesAfter(t, c, key, last); len(got) != 1 || got[0].Position.Number != last.Number+1 || got[0].Value != `"next"` {
			t.Errorf("%s has %v after %v, want the appended entry", key, got, last)
		}
	}
	const want = `{"status":"refunded","big":12345678901234567890,"items":[{"count":2}],"note":"arrived broken"}`
	if got, err := c.Patch(t.Context(), orderDocument, map[string]string{"status": "refunded"}); err != nil || string(got.Value) != want {
		t.Errorf("the patched document is %s, %v; want %s", got.Value, err, want)
	}
}
