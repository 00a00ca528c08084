package batchwire_test

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"reflect"
	"slices"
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

func encodeTxns(txns ...batchwire.Txn) (body []byte) {
	for _, t := range txns {
		body = batchwire.AppendTxn(body, t)
	}
	return batchwire.EndTxns(body)
}

func encodeTxnResults(results ...batchwire.TxnResult) (body []byte) {
	for _, r := range results {
		body = batchwire.EndTxnResult(append(r.AppendHead(body), r.Body...))
	}
	return append(body, endOfTxnResults...)
}

func readTxnResults(text string, maxBody int) (results []batchwire.TxnResult, err error) {
	err = batchwire.ReadTxnResults(strings.NewReader(text), maxBody, func(r batchwire.TxnResult) error {
		results = append(results, r)
		return nil
	})
	return results, err
}

func TestTxnEncodingsStayTheSame(t *testing.T) {
	txns := []batchwire.Txn{{Body: []byte(`{ "then": [] }`), IdempotencyKey: `a "b`}, {Body: []byte("7")}}
	spaced := strings.NewReplacer(`"txn":`, `"txn": `, `,"idem`, ` ,"idem`).Replace(exampleTxns)
	if got, err := batchwire.DecodeTxns([]byte(spaced)); !reflect.DeepEqual(got, txns) || string(encodeTxns(txns...)) != exampleTxns {
		t.Errorf("decoded %q, %v; encoded %s", got, err, encodeTxns(txns...))
	}
	results := []batchwire.TxnResult{
		{Index: 1, Status: 503, RetryAfter: 1, Body: []byte(`{"code":"overloaded"}`)}, {Status: 200, Replayed: true, Body: []byte("{}")},
	}
	if got, err := readTxnResults(exampleTxnResults, 100); !reflect.DeepEqual(got, results) || err != nil || string(encodeTxnResults(results...)) != exampleTxnResults {
		t.Errorf("decoded %+v, %v; encoded %s", got, err, encodeTxnResults(results...))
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
		if _, err := batchwire.DecodeTxns(encodeTxns(slices.Repeat([]batchwire.Txn{{Body: []byte("{}")}}, count)...)); !errors.Is(err, want) {
			t.Errorf("%d transactions: %v", count, err)
		}
	}
}

func TestCutTxnResultsAreNoticed(t *testing.T) {
	for n := range exampleTxnResults {
		if results, err := readTxnResults(exampleTxnResults[:n], 100); !errors.Is(err, io.ErrUnexpectedEOF) || len(results) > strings.Count(exampleTxnResults[:n+1], "\n") {
			t.Errorf("after %d bytes: %d results, %v", n, len(results), err)
		}
	}
}

func TestTooLargeTxnResultFailsAlone(t *testing.T) {
	const limit = 5000
	of := func(index, size int) batchwire.TxnResult {
		return batchwire.TxnResult{Index: index, Status: 200, Body: bytes.Repeat([]byte("1"), size)}
	}
	got, err := readTxnResults(string(encodeTxnResults(of(2, 3*limit), of(1, limit+1), of(0, limit))), limit)
	if want := []batchwire.TxnResult{{Index: 2, TooLarge: true}, {Index: 1, TooLarge: true}, of(0, limit)}; !reflect.DeepEqual(got, want) || err != nil {
		t.Errorf("%.20v, %v", got, err)
	}
}

func FuzzDecodeTxns(f *testing.F) {
	f.Add([]byte(exampleTxns))
	f.Fuzz(func(t *testing.T, body []byte) {
		txns, err := batchwire.DecodeTxns(body)
		if err != nil && !errors.Is(err, api.ErrInvalid) && !errors.Is(err, api.ErrTooLarge) {
			t.Errorf("%q: %v", body, err)
		}
		if len(txns) == 0 {
			return
		}
		if again, err := batchwire.DecodeTxns(encodeTxns(txns...)); !reflect.DeepEqual(again, txns) || !bytes.Contains(body, txns[0].Body) {
			t.Errorf("%q has %q, which become %q, %v", body, txns, again, err)
		}
	})
}

func FuzzReadTxnResults(f *testing.F) {
	f.Add(exampleTxnResults, uint8(100))
	f.Add(exampleTxnResults, uint8(5))
	f.Fuzz(func(t *testing.T, text string, maxBody uint8) {
		results, _ := readTxnResults(text, int(maxBody))
		for _, r := range results {
			if r.Index < 0 || (r.Status == 0) != r.TooLarge || len(r.Body) > int(maxBody) {
				t.Errorf("%q has %+v", text, r)
			}
			if r.RetryAfter < 0 || !json.Valid(r.Body) { // no node sends that
				continue
			}
			if again, err := readTxnResults(string(encodeTxnResults(r)), 1000); err != nil || !reflect.DeepEqual(again, []batchwire.TxnResult{r}) {
				t.Errorf("%+v becomes %+v, %v", r, again, err)
			}
		}
	})
}
