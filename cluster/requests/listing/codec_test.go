package listing

import (
	"bytes"
	"reflect"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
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

func TestScanRoundTrip(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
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
	seed.Check(t, func(t *rapid.T) {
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
	seed.Check(t, func(t *rapid.T) {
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

func TestScanRequestCarriesTheDelimiter(t *testing.T) {
	want := scanRequest{List: List{Start: []byte("a"), Limit: 1, Delimiter: "::", PrefixBytes: 1}, partitions: []ring.PartitionID{3}}
	if got, err := decodeScanRequest(want.append(nil)[2:]); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
}
