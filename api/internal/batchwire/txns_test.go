package batchwire_test

import (
	"bytes"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/batchwire"
)

const (
	exampleTxns       = `{"txns":[{"txn":{ "then": [] },"idempotency_key":"a \"b"},{"txn":7}]}`
	exampleTxnResults = `{"index":1,"status":503,"retry_after":1,"body":{"code":"overloaded"}}` + "\n" +
		`{"index":0,"status":200,"replayed":true,"body":{}}` + "\n" + endOfTxnResults
	endOfTxnResults = `{"end":true,"count":2}`
)

func encodeTxnResults(results ...batchwire.TxnResult) (body []byte) {
	for _, r := range results {
		body = batchwire.EndTxnResult(append(r.AppendHead(body), r.Body...))
	}
	return append(body, endOfTxnResults...)
}

func TestTxnEncodingsStayTheSame(t *testing.T) {
	txns := []batchwire.Txn{{Body: []byte(`{ "then": [] }`), IdempotencyKey: `a "b`}, {Body: []byte("7")}}
	spaced := strings.NewReplacer(`"txn":`, `"txn": `, `,"idem`, ` ,"idem`).Replace(exampleTxns)
	if got, err := batchwire.DecodeTxns([]byte(spaced)); !reflect.DeepEqual(got, txns) {
		t.Errorf("decoded %q, %v", got, err)
	}
	results := []batchwire.TxnResult{
		{Index: 1, Status: 503, RetryAfter: 1, Body: []byte(`{"code":"overloaded"}`)}, {Status: 200, Replayed: true, Body: []byte("{}")},
	}
	if got := encodeTxnResults(results...); string(got) != exampleTxnResults {
		t.Errorf("encoded %s", got)
	}
}

func TestBadTxnBatchesAreRefused(t *testing.T) {
	withKey := func(key string) string { return `{"txns":[{"txn":{},"idempotency_key":"` + key + `"}]}` }
	for _, body := range []string{
		``, `{}`, `{"txns":[{}]}`, `{"txns":[{"txn":{},"x":1}]}`, `{"txns":[{"txn":{]}]}`, exampleTxns + "1",
		withKey(""), withKey(" k"), withKey("é"), withKey(`a\tb`), withKey(strings.Repeat("k", 257)),
	} {
		if _, err := batchwire.DecodeTxns([]byte(body)); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("%s: %v", body, err)
		}
	}
	for count, want := range map[int]error{batchwire.MaxTxns: nil, batchwire.MaxTxns + 1: api.ErrTooLarge} {
		if _, err := batchwire.DecodeTxns([]byte(`{"txns":[` + strings.Repeat(`{"txn":{}},`, count-1) + `{"txn":{}}]}`)); !errors.Is(err, want) {
			t.Errorf("%d transactions: %v", count, err)
		}
	}
}

func FuzzDecodeTxns(f *testing.F) {
	f.Add([]byte(exampleTxns))
	f.Fuzz(func(t *testing.T, body []byte) {
		txns, err := batchwire.DecodeTxns(body)
		if err != nil && !errors.Is(err, api.ErrInvalid) && !errors.Is(err, api.ErrTooLarge) {
			t.Errorf("%q: %v", body, err)
		}
		for _, txn := range txns {
			if !bytes.Contains(body, txn.Body) {
				t.Errorf("%q has the transaction %q", body, txn.Body)
			}
		}
	})
}
