package listing

import (
	"bytes"
	"fmt"
	"reflect"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
)

// oldNode answers scans as a build that does not know folders, and counts what it sends.
type oldNode struct {
	t            *testing.T
	keys         []string // sorted
	sent, values int
}

func (n *oldNode) scan(l List) (Page, []ring.PartitionID, error) {
	if l.Delimiter != "" || l.Limit < 1 || l.MaxBytes < 1 {
		n.t.Fatalf("an old node is asked for %+v", l)
	}
	var all Page
	for _, k := range n.keys {
		if k >= string(l.Start) && (l.End == nil || k < string(l.End)) {
			it := Item{Item: storage.Item{Key: []byte(k)}}
			if !l.KeysOnly {
				it.Value = bytes.Repeat(it.Key[:1], 100)
			}
			all.Items = append(all.Items, it)
		}
	}
	page := merge([]Page{all}, l)
	if n.sent += len(page.Items); !l.KeysOnly {
		n.values += len(page.Items)
	}
	return Page{page.Items, page.Next}, nil, nil
}

// An older node sends a few keys of each folder, and only the values of keys outside folders.
func TestFoldersOfAnOlderNode(t *testing.T) {
	const folders, perFolder, plain = 8, 40, 3
	var keys, want []string
	for f := range folders {
		for i := range perFolder {
			keys = append(keys, fmt.Sprintf("%d/%02d", f, i))
		}
		want = append(want, fmt.Sprintf("%d/", f))
		for i := range plain {
			keys, want = append(keys, fmt.Sprint(f, "k", i)), append(want, fmt.Sprint(f, "k", i))
		}
	}
	for _, l := range []List{
		{Limit: 1000, MaxBytes: 1 << 20}, {Limit: 1000, MaxBytes: 1 << 20, KeysOnly: true}, {Limit: 1, MaxBytes: 1 << 20},
		{Limit: 3, MaxBytes: 1 << 20}, {Limit: 1000, MaxBytes: 150}, {Limit: 1000, MaxBytes: 300},
	} {
		for _, l.Reverse = range []bool{false, true} {
			l.Delimiter = "/"
			node := &oldNode{t: t, keys: keys}
			got := walkPages(t, node, l)
			if l.Reverse {
				slices.Reverse(got)
			}
			if !slices.Equal(got, want) || node.values > folders*plain || node.sent > len(keys)/2 {
				t.Errorf("%+v: %d keys and %d values were sent for %q", l, node.sent, node.values, got)
			}
		}
	}
}

// walkPages returns the folders and other keys of all pages.
func walkPages(t *testing.T, node *oldNode, l List) (names []string) {
	t.Helper()
	for {
		p, _, err := folderWalk{scan: node.scan}.run(l)
		if err != nil || len(p.Items) > l.Limit || itemBytes(p.Items) > l.MaxBytes+110 {
			t.Fatalf("%+v: %d items of %d bytes, %v", l, len(p.Items), itemBytes(p.Items), err)
		}
		for _, it := range p.Items {
			name := l.folders().Of(it.Key)
			if (name == nil && !l.KeysOnly) != (len(it.Value) > 0) {
				t.Errorf("%+v: %s has a value of %d bytes", l, it.Key, len(it.Value))
			}
			if name == nil {
				name = it.Key
			}
			names = append(names, string(name))
		}
		next := l.behind(p)
		if next == nil {
			return names
		}
		l = l.from(next)
	}
}

func TestScanRequestCarriesTheDelimiter(t *testing.T) {
	want := scanRequest{List: List{Start: []byte("a"), Limit: 1, Delimiter: "::", PrefixBytes: 1}, partitions: []ring.PartitionID{3}}
	if got, err := decodeScanRequest(want.append(nil)[2:]); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, %v", got, err)
	}
}
