package listing

import (
	"encoding/hex"
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/rangeread"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
)

// Nodes of released builds read these bytes. A round trip would not notice if both sides changed.
func TestEncodingsStayTheSame(t *testing.T) {
	item := Item{
		Item:      storage.Item{Key: []byte("k"), Value: []byte("v"), ContentType: "t", Version: 300, Omitted: 5, Size: 6},
		Partition: 7, TTL: time.Second,
	}
	scan := &scanRequest{
		List:       List{Start: []byte("a"), End: []byte("b"), Limit: 2, MaxBytes: 300, KeysOnly: true, Reverse: true, Delimiter: "/", PrefixBytes: 1},
		partitions: []ring.PartitionID{1, 258}, omit: true, sizes: true,
	}
	page := scanResponse{notLed: []ring.PartitionID{3}, leaders: []ring.NodeID{4}}
	page.Items, page.Next = []Item{item}, []byte("n")
	step := snapshotRequest{scanRequest{List: List{Limit: 1}}, stepVerify, 9, []rangeread.Mark{{Partition: 2, Index: 300}}}
	filtered := &scanRequest{List: List{Limit: 1, Filter: &Filter{MisfitSpans: []fieldindex.Span{{Low: []byte{3}, High: []byte{4}}}}}}
	misfit := Item{Item: storage.Item{Key: []byte("k"), Misfit: true}}
	misfits := scanResponse{Page: Page{Items: []Item{misfit}, Misfits: fieldindex.Misfits{Count: 2, Key: []byte("m")}}}
	for name, c := range map[string]struct {
		got  []byte
		want string
	}{
		"scan":            {scan.append(nil), "00003f02ac0201610162012f010200010102"},
		"plain scan":      {(&scanRequest{List: List{Limit: 1}}).append(nil), "0000000100000000"},
		"scan by index":   {(&scanRequest{List: List{Limit: 1}, entries: 17}).append(nil), "000040010000001100"},
		"snapshot step":   {encodeSnapshotRequest(1, step), "000101090102ac020000000100000000"},
		"snapshot answer": {encodeSnapshotResponse(snapshotResponse{page, step.marks, true}), "010102ac0201016e010304ac02e80707016b017401760506"},
		"close":           {encodeCloseNotice(9), "0000020900"},
		"page":            {page.append(nil, scan), "01016e010304ac02e80707016b017401760506"},
		"filtered scan":   {filtered.append(nil), "0000000100000000000101030104"},
		"misfits":         {misfits.append(nil, filtered), "000002016d000000016b000001"},
		"last page":       {new(scanResponse).append(nil, scan), "0000"},
	} {
		if got := hex.EncodeToString(c.got); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}

func TestCloseNoticeIsDecoded(t *testing.T) {
	if id, err := decodeCloseNotice(encodeCloseNotice(300)[2:]); id != 300 || err != nil {
		t.Errorf("view %d, %v", id, err)
	}
	if _, err := decodeCloseNotice([]byte{1, 9, 0}); !errors.Is(err, router.ErrMalformed) {
		t.Errorf("a notice of another kind: %v", err)
	}
}
