package readindex_test

import (
	"bytes"
	"errors"
	"math"
	"reflect"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cluster/replication/readindex"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
)

func TestRequestsRoundTrip(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		q := readindex.Request{Number: rapid.Uint64().Draw(t, "number")}
		for range rapid.IntRange(0, 5).Draw(t, "claims") {
			q.Claims = append(q.Claims, readindex.Claim{
				Group:   ring.PartitionID(rapid.Uint16().Draw(t, "group")),
				Replica: replica.ID(rapid.Uint64().Draw(t, "replica")),
				Term:    rapid.Uint64().Draw(t, "term"),
			})
		}
		if got, err := readindex.DecodeRequest(readindex.AppendRequest(nil, &q)); err != nil || !reflect.DeepEqual(got, q) {
			t.Fatalf("got %+v, %v, want %+v", got, err, q)
		}
	})
}

func TestResponsesRoundTrip(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		a := readindex.Response{
			Number:  rapid.Uint64().Draw(t, "number"),
			Version: readindex.TermVersion{Instance: rapid.Uint64().Draw(t, "run"), Changes: rapid.Uint64().Draw(t, "moves")},
		}
		for range rapid.IntRange(0, 5).Draw(t, "denied") {
			a.Denied = append(a.Denied, rapid.IntRange(0, math.MaxUint16).Draw(t, "place"))
		}
		if got, err := readindex.DecodeResponse(readindex.AppendResponse(nil, &a)); err != nil || !reflect.DeepEqual(got, a) {
			t.Fatalf("got %+v, %v, want %+v", got, err, a)
		}
	})
}

func TestAppendKeepsPrefix(t *testing.T) {
	if b := readindex.AppendRequest([]byte{7}, &readindex.Request{Number: 1}); !bytes.Equal(b, []byte{7, 0, 0, 0, 0, 0, 0, 0, 1}) {
		t.Errorf("request %x", b)
	}
	if b := readindex.AppendResponse([]byte{7}, &readindex.Response{Denied: []int{2}}); len(b) != 1+24+4 || b[0] != 7 || b[28] != 2 {
		t.Errorf("response %x", b)
	}
}

func TestDecodersRejectMalformedInput(t *testing.T) {
	q := readindex.AppendRequest(nil, &readindex.Request{Number: 1, Claims: make([]readindex.Claim, 2)})
	for n := range q {
		if _, err := readindex.DecodeRequest(q[:n]); (n != 8 && n != 8+18) != errors.Is(err, readindex.ErrMalformed) {
			t.Errorf("%d bytes of a request: %v", n, err)
		}
	}
	a := readindex.AppendResponse(nil, &readindex.Response{Number: 1, Denied: make([]int, 2)})
	for n := range a {
		if _, err := readindex.DecodeResponse(a[:n]); (n != 24 && n != 28) != errors.Is(err, readindex.ErrMalformed) {
			t.Errorf("%d bytes of a response: %v", n, err)
		}
	}
}

func FuzzDecodeRequest(f *testing.F) {
	f.Add([]byte{})
	f.Add(readindex.AppendRequest(nil, &readindex.Request{Number: 1}))
	f.Add(readindex.AppendRequest(nil, &readindex.Request{Number: 2, Claims: []readindex.Claim{{1, 2, 3}, {4, 5, 6}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		q, err := readindex.DecodeRequest(b)
		if err != nil {
			if !errors.Is(err, readindex.ErrMalformed) {
				t.Fatalf("got %v", err)
			}
			return
		}
		if again := readindex.AppendRequest(nil, &q); !bytes.Equal(again, b) {
			t.Fatalf("%x comes back as %x", b, again)
		}
		readindex.NewTermTable(1).Check(&q)
	})
}

func FuzzDecodeResponse(f *testing.F) {
	f.Add([]byte{})
	f.Add(readindex.AppendResponse(nil, &readindex.Response{Number: 1}))
	f.Add(readindex.AppendResponse(nil, &readindex.Response{Number: 2, Version: readindex.TermVersion{Instance: 3, Changes: 4}, Denied: []int{0, 5}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		a, err := readindex.DecodeResponse(b)
		if err != nil {
			if !errors.Is(err, readindex.ErrMalformed) {
				t.Fatalf("got %v", err)
			}
			return
		}
		if again := readindex.AppendResponse(nil, &a); !bytes.Equal(again, b) {
			t.Fatalf("%x comes back as %x", b, again)
		}
		s := lead(t, 2, 1, 2, 3) // no response may cause a panic
		s.read(1, "r")
		s.requests()
		s.deliver(3, a)
	})
}
