package batchwire_test

import (
	"bytes"
	"encoding/hex"
	"errors"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/batchwire"
)

func encode(prompt bool, timeout time.Duration, ops ...api.BatchOp) []byte {
	body := batchwire.AppendHeader(nil, prompt, timeout)
	for i := range ops {
		body = batchwire.AppendOp(body, &ops[i])
	}
	return body
}

func encodeResults(results ...batchwire.Result) (body []byte) {
	for _, r := range results {
		body = append(r.AppendHead(body), r.Body...)
	}
	return batchwire.AppendEnd(body)
}

var (
	get     = api.BatchOp{Kind: api.OpGet, Key: []byte("a")}
	example = encode(true, 2*time.Second, get,
		api.BatchOp{Kind: api.OpPut, Key: []byte("b"), Value: []byte("v"), ContentType: "t", TTL: time.Second, IfVersion: new(api.Version(300))},
		api.BatchOp{Kind: api.OpPut, Key: []byte("c"), KeepTTL: true},
		api.BatchOp{Kind: api.OpDelete, Key: []byte("d"), IfVersion: new(api.Version(0))})
	exampleResults = encodeResults(
		batchwire.Result{Index: 1, Status: 200, Version: 300, Partition: 7, TTL: time.Second, ContentType: "t", ContentEncoding: "z", Body: []byte("v")},
		batchwire.Result{Status: batchwire.Deferred})
)

// Other programs are written against docs/writing-a-client.md. A round trip would not notice if both sides changed.
func TestEncodingsStayTheSame(t *testing.T) {
	if got, want := hex.EncodeToString(example), "01d00f"+"010161"+"060162ac02e80701740176"+"0a0163000000"+"07016400"; got != want {
		t.Errorf("batch %s, want %s", got, want)
	}
	if got, want := hex.EncodeToString(exampleResults), "0000000d01c801ac0207e8070174017a76"+"0000000700000000000000"+"00000000"; got != want {
		t.Errorf("results %s, want %s", got, want)
	}
}

func TestBadBatchesAreRefused(t *testing.T) {
	put := func(change func(*api.BatchOp)) []byte {
		op := api.BatchOp{Kind: api.OpPut, Key: []byte("k")}
		change(&op)
		return encode(false, 0, get, op)
	}
	large := api.BatchOp{Kind: api.OpPut, Key: []byte("k"), Value: make([]byte, 1<<20)}
	for name, c := range map[string]struct {
		body []byte
		want error
	}{
		"empty":               {nil, api.ErrInvalid},
		"long timeout":        {encode(false, time.Hour), api.ErrInvalid},
		"cut":                 {example[:len(example)-1], api.ErrInvalid},
		"get with condition":  {encode(false, 0, api.BatchOp{Kind: api.OpGet, Key: []byte("k"), IfVersion: new(api.Version(1))}), api.ErrInvalid},
		"unknown kind":        {put(func(op *api.BatchOp) { op.Kind = api.OpAdd }), api.ErrInvalid},
		"no key":              {put(func(op *api.BatchOp) { op.Key = nil }), api.ErrInvalid},
		"ttl and keepttl":     {put(func(op *api.BatchOp) { op.TTL, op.KeepTTL = time.Second, true }), api.ErrInvalid},
		"long ttl":            {put(func(op *api.BatchOp) { op.TTL = api.MaxTTL + 1 }), api.ErrInvalid},
		"line in media type":  {put(func(op *api.BatchOp) { op.ContentType = "a\r\nb" }), api.ErrInvalid},
		"long media type":     {put(func(op *api.BatchOp) { op.ContentType = strings.Repeat("t", 257) }), api.ErrTooLarge},
		"long key":            {put(func(op *api.BatchOp) { op.Key = make([]byte, 1025) }), api.ErrTooLarge},
		"long value":          {put(func(op *api.BatchOp) { op.Value = make([]byte, 1<<20+1) }), api.ErrTooLarge},
		"too many bytes":      {encode(false, 0, large, large, large, large, large, large, large, large), api.ErrTooLarge},
		"too many operations": {append([]byte{0, 0}, bytes.Repeat(batchwire.AppendOp(nil, &get), 1025)...), api.ErrTooLarge},
	} {
		if _, _, err := batchwire.Decode(c.body, 1<<20); !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", name, err, c.want)
		}
	}
}

func TestCutResultsAreNoticed(t *testing.T) {
	for n := range exampleResults {
		if err := batchwire.ReadResults(bytes.NewReader(exampleResults[:n]), func(batchwire.Result) error { return nil }); !errors.Is(err, io.ErrUnexpectedEOF) {
			t.Errorf("after %d bytes: %v", n, err)
		}
	}
}

// FuzzDecode: a batch that is accepted has no other encoding.
func FuzzDecode(f *testing.F) {
	f.Add(example)
	f.Fuzz(func(t *testing.T, body []byte) {
		b, prompt, err := batchwire.Decode(body, 100)
		switch {
		case err == nil:
			if again := encode(prompt, b.Timeout, b.Ops...); !bytes.Equal(again, body) {
				t.Errorf("%x is encoded again as %x", body, again)
			}
		case !errors.Is(err, api.ErrInvalid) && !errors.Is(err, api.ErrTooLarge):
			t.Errorf("%x: %v", body, err)
		}
	})
}

func FuzzReadResults(f *testing.F) {
	f.Add(exampleResults)
	read := func(body []byte) (results []batchwire.Result, err error) {
		err = batchwire.ReadResults(bytes.NewReader(body), func(r batchwire.Result) error {
			results = append(results, r)
			return nil
		})
		return results, err
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		results, _ := read(body)
		if again, err := read(encodeResults(results...)); err != nil || !reflect.DeepEqual(again, results) {
			t.Errorf("%+v become %+v, %v", results, again, err)
		}
	})
}
