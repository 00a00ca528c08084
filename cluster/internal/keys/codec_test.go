package keys

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/cluster/watch"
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
	rapid.Check(t, func(t *rapid.T) {
		want := drawItem(t)
		got, err := decodeItem(AppendItem(nil, &want))
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v became %+v, %v", want, got, err)
		}
	})
}

func TestScanRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		want := scanRequest{List: List{
			Start: rapid.SliceOf(rapid.Byte()).Draw(t, "start"), Limit: rapid.IntRange(1, 1000).Draw(t, "limit"),
			MaxBytes: rapid.IntRange(0, 1<<30).Draw(t, "bytes"), KeysOnly: rapid.Bool().Draw(t, "keys only"),
		}, omit: rapid.Bool().Draw(t, "omit")}
		if rapid.Bool().Draw(t, "bounded") {
			want.End = rapid.SliceOf(rapid.Byte()).Draw(t, "end")
		}
		for _, p := range rapid.SliceOfN(rapid.Uint16(), 1, 20).Draw(t, "partitions") {
			want.partitions = append(want.partitions, ring.PartitionID(p))
		}
		got, err := decodeScanRequest(want.append(nil)[2:])
		if err != nil || !reflect.DeepEqual(got, want) {
			t.Fatalf("%+v became %+v, %v", want, got, err)
		}
	})
}

func TestScanAnswerRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var want scanResponse
		if rapid.Bool().Draw(t, "more") {
			want.Next = rapid.SliceOfN(rapid.Byte(), 1, 9).Draw(t, "next")
		}
		omit, sizes := rapid.Bool().Draw(t, "omit"), rapid.Bool().Draw(t, "sizes")
		for range rapid.IntRange(0, 5).Draw(t, "items") {
			it := drawItem(t)
			if sizes {
				it.Size = rapid.IntRange(0, 1<<20).Draw(t, "size")
			}
			if omit && len(it.Value) == 0 {
				it.Omitted = rapid.IntRange(0, 1<<20).Draw(t, "omitted")
			}
			want.Items = append(want.Items, it)
		}
		for range rapid.IntRange(0, 5).Draw(t, "not led") {
			want.notLed = append(want.notLed, ring.PartitionID(rapid.Uint16().Draw(t, "p")))
			want.leaders = append(want.leaders, ring.NodeID(rapid.Uint32().Draw(t, "leader")))
		}
		req := &scanRequest{omit: omit, sizes: sizes}
		got, err := decodeScanResponse(want.append(nil, req), req)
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

func FuzzDecodeScan(f *testing.F) {
	req := scanRequest{List: List{Start: []byte("a"), Limit: 10}, partitions: []ring.PartitionID{1, 2}}
	f.Add(req.append(nil)[2:])
	resp := scanResponse{Page: Page{Next: []byte("l"), Items: []Item{{Item: storage.Item{Key: []byte("k")}}}}, notLed: []ring.PartitionID{3}, leaders: []ring.NodeID{1}}
	f.Add(resp.append(nil, &scanRequest{}))
	f.Add(resp.append(nil, &scanRequest{omit: true, sizes: true}))
	f.Fuzz(func(t *testing.T, b []byte) {
		if req, err := decodeScanRequest(b); err == nil {
			if again, err := decodeScanRequest(req.append(nil)[2:]); err != nil || !reflect.DeepEqual(req, again) {
				t.Errorf("%x decodes to %+v, which becomes %+v, %v", b, req, again, err)
			}
		}
		for _, req := range []*scanRequest{{}, {omit: true}, {omit: true, sizes: true}} {
			if resp, err := decodeScanResponse(b, req); err == nil {
				if again, err := decodeScanResponse(resp.append(nil, req), req); err != nil || !reflect.DeepEqual(resp, again) {
					t.Errorf("%x decodes to %+v, which becomes %+v, %v", b, resp, again, err)
				}
			}
		}
	})
}

// A page of many parts is a prefix of what one sorted list of everything would give, and its Next goes on right behind it,
// also where the parts were cut before their first item.
func TestMergeIsAPrefix(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		all := rapid.SliceOfNDistinct(rapid.StringMatching(`[a-e]{1,4}`), 0, 40, rapid.ID[string]).Draw(t, "keys")
		split := rapid.IntRange(1, 5).Draw(t, "parts")
		parts := make([]Page, split)
		for i, k := range all {
			p := &parts[i%split]
			p.Items = append(p.Items, Item{Item: storage.Item{Key: []byte(k), Value: make([]byte, 10)}})
		}
		for i := range parts {
			p := &parts[i]
			sortItems(p.Items)
			if n := rapid.IntRange(0, len(p.Items)).Draw(t, "kept"); n < len(p.Items) {
				p.Next = p.Items[n].Key // the part has gone up to there, or less far
				if n > 0 && rapid.Bool().Draw(t, "right behind") {
					p.Next = append(slices.Clone(p.Items[n-1].Key), 0)
				}
				p.Items = p.Items[:n]
			}
		}
		l := List{Limit: rapid.IntRange(1, 50).Draw(t, "limit"), MaxBytes: rapid.IntRange(1, 500).Draw(t, "bytes")}
		page := merge(parts, l)
		checkPrefix(t, all, page, l)
	})
}

func sortItems(items []Item) {
	slices.SortFunc(items, func(a, b Item) int { return bytes.Compare(a.Key, b.Key) })
}

func checkPrefix(t *rapid.T, all []string, page Page, l List) {
	sorted := make([]Item, len(all))
	for i, k := range all {
		sorted[i].Key = []byte(k)
	}
	sortItems(sorted)
	if len(page.Items) > l.Limit || len(page.Items) > len(sorted) {
		t.Fatalf("%d items of %d, limit %d", len(page.Items), len(sorted), l.Limit)
	}
	for i, it := range page.Items {
		if !bytes.Equal(it.Key, sorted[i].Key) {
			t.Fatalf("item %d is %q, want %q", i, it.Key, sorted[i].Key)
		}
	}
	if page.Next == nil && len(page.Items) < len(sorted) {
		t.Fatalf("ends after %d of %d items", len(page.Items), len(sorted))
	}
	before := slices.IndexFunc(sorted, func(it Item) bool { return bytes.Compare(it.Key, page.Next) >= 0 })
	if page.Next != nil && before != len(page.Items) && (before >= 0 || len(page.Items) != len(sorted)) {
		t.Fatalf("goes on at %q, which is behind %d items, after %d", page.Next, before, len(page.Items))
	}
}

func TestReadKeysRoundTrip(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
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
	rapid.Check(t, func(t *rapid.T) {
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
	rapid.Check(t, func(t *rapid.T) {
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
