package keys

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/lease"
)

func drawItem(t *rapid.T) Item {
	return Item{
		Item: storage.Item{
			Key:         rapid.SliceOfN(rapid.Byte(), 1, 40).Draw(t, "key"),
			Value:       rapid.SliceOfN(rapid.Byte(), 0, 40).Draw(t, "value"),
			ContentType: rapid.String().Draw(t, "type"),
			Version:     command.Version(rapid.Uint64().Draw(t, "version")),
		},
		Partition: ring.PartitionID(rapid.Uint16().Draw(t, "partition")),
		TTL:       time.Duration(rapid.Uint32().Draw(t, "ttl")) * time.Millisecond,
	}
}

func TestItemRoundTrip(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		want := drawItem(t)
		got, err := decodeItem(AppendItem(nil, &want))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v became %+v, %v", want, got, err)
		}
	})
}

func FuzzDecodeItem(f *testing.F) {
	f.Add(AppendItem(nil, &Item{Item: storage.Item{Key: []byte("k"), Value: []byte("v"), Version: 7}}))
	f.Add([]byte{})
	f.Add([]byte{1, 2, 3, 0xff, 0xff, 0xff, 0xff, 0xff})
	f.Fuzz(func(t *testing.T, b []byte) {
		it, err := decodeItem(b)
		if err != nil {
			return
		}
		again, err := decodeItem(AppendItem(nil, &it))
		if err != nil || !reflect.DeepEqual(it, again) {
			t.Errorf("%x decodes to %+v, which becomes %+v, %v", b, it, again, err)
		}
	})
}

func TestReadKeysRoundTrip(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		names := rapid.SliceOfN(rapid.SliceOfN(rapid.Byte(), 0, 9), 0, 5)
		keys, locks := names.Draw(t, "keys"), names.Draw(t, "locks")
		b := encodeReadKeys(7, readKeysRequest{keys, locks})
		got, err := decodeReadKeys(b[2:])
		if err != nil || !slices.EqualFunc(got.keys, keys, bytes.Equal) || !slices.EqualFunc(got.locks, locks, bytes.Equal) {
			t.Fatalf("%q, %q became %+v, %v", keys, locks, got, err)
		}
	})
}

func FuzzReadKeys(f *testing.F) {
	f.Add([]byte{})
	f.Add(encodeReadKeys(7, readKeysRequest{[][]byte{[]byte("k"), {}}, [][]byte{[]byte("lock")}})[2:])
	f.Add([]byte{2, 1, 'x'})
	f.Fuzz(func(t *testing.T, b []byte) {
		req, err := decodeReadKeys(b)
		if err != nil {
			return
		}
		again, err := decodeReadKeys(encodeReadKeys(0, req)[2:])
		if err != nil || !slices.EqualFunc(again.keys, req.keys, bytes.Equal) || !slices.EqualFunc(again.locks, req.locks, bytes.Equal) {
			t.Fatalf("%+v became %+v, %v", req, again, err)
		}
	})
}

func TestTxnIDRoundTrip(t *testing.T) {
	want := command.TxnID{Node: 1<<32 - 1, Incarnation: 7, Seq: 1<<64 - 2}
	b := encodeFixed(0, want)[2:]
	if got, err := decodeFixed[command.TxnID](b); err != nil || got != want {
		t.Fatalf("%v became %v, %v", want, got, err)
	}
	for _, bad := range [][]byte{nil, b[1:], append(b, 0)} {
		if _, err := decodeFixed[command.TxnID](bad); err == nil {
			t.Errorf("%x decodes", bad)
		}
	}
}

func TestHistoryQueryRoundTrip(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		want := watch.Query{
			Wait:     time.Duration(rapid.IntRange(0, 30_000).Draw(t, "wait")) * time.Millisecond,
			MaxBytes: rapid.IntRange(0, maxHistoryBytes).Draw(t, "bytes"),
		}
		for _, p := range rapid.SliceOfN(rapid.Uint16(), 1, 20).Draw(t, "partitions") {
			want.Wants = append(want.Wants, watch.Want{Partition: ring.PartitionID(p), After: rapid.Uint64().Draw(t, "after")})
		}
		got, err := decodeHistoryQuery(encodeHistoryQuery(0, want)[2:])
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v became %+v, %v", want, got, err)
		}
	})
}

func TestHistoryAnswersRoundTrip(t *testing.T) {
	want := []watch.Answer{
		{Partition: 3, Status: watch.Compacted},
		{Partition: 0xFFFE, History: change.History{Through: 9, Changes: []change.Change{{
			Index: 8, Last: true, Kind: change.Put, Key: []byte("k"), Value: []byte{}, Version: 7,
			Txn: command.TxnID{Node: 1, Incarnation: 2, Seq: 3}, Primary: 4,
		}}}},
		{Partition: 5, Status: watch.NoReplica},
		{Partition: 6, History: change.History{Through: 1 << 60}},
	}
	b := encodeHistoryAnswers(want)
	got, err := decodeHistoryAnswers(b)
	if err != nil || !reflect.DeepEqual(got, want) {
		t.Fatalf("%+v became %+v, %v", want, got, err)
	}
}

func FuzzHistoryAnswers(f *testing.F) {
	f.Add(encodeHistoryAnswers([]watch.Answer{{Partition: 1, Status: watch.NoReplica}, {Partition: 2, History: change.History{Through: 3}}}))
	f.Fuzz(func(t *testing.T, b []byte) {
		answers, err := decodeHistoryAnswers(b)
		if err != nil {
			return
		}
		again, err := decodeHistoryAnswers(encodeHistoryAnswers(answers))
		if err != nil || !reflect.DeepEqual(again, answers) {
			t.Fatalf("%+v became %+v, %v", answers, again, err)
		}
	})
}

func TestLeaseRoundTrip(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		l := lease.Lease{
			FencingToken: command.Version(rapid.Uint64Range(1, 1<<53).Draw(t, "token")), TTL: command.Millis(rapid.Uint64Range(0, 1<<53).Draw(t, "ttl")),
			Waiters: rapid.IntRange(0, 1<<31).Draw(t, "waiters"), Owner: rapid.String().Draw(t, "owner"),
		}
		got, err := decodeLease(encodeLease(l))
		if err != nil || got.Owner != l.Owner || got.FencingToken != l.FencingToken || got.TTL != l.TTL || got.Waiters != l.Waiters {
			t.Fatalf("%+v became %+v, %v", l, got, err)
		}
	})
}

// FuzzDecodeLease: no bytes make it do anything but return a lease or an error.
func FuzzDecodeLease(f *testing.F) {
	f.Add(encodeLease(lease.Lease{FencingToken: 1, TTL: 2, Waiters: 3, Owner: "o"}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if l, err := decodeLease(b); err == nil && l.FencingToken == 0 {
			t.Fatalf("%+v", l)
		}
	})
}

func TestHistoryQueryCarriesPrefix(t *testing.T) {
	for _, prefix := range [][]byte{nil, []byte("a/")} {
		want := watch.Query{Wants: []watch.Want{{Partition: 3, After: 9}}, Wait: time.Second, MaxBytes: 5, Prefix: prefix}
		if got, err := decodeHistoryQuery(encodeHistoryQuery(0, want)[2:]); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("got %+v, %v; want %+v", got, err, want)
		}
	}
}
