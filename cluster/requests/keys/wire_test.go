package keys

import (
	"encoding/hex"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/watch"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/lease"
)

// Nodes of released builds read these bytes. A round trip would not notice if both sides changed.
func TestEncodingsStayTheSame(t *testing.T) {
	item := Item{
		Item:      storage.Item{Key: []byte("k"), Value: []byte("v"), ContentType: "t", Version: 300, Omitted: 5, Size: 6},
		Partition: 7, TTL: time.Second,
	}
	query := watch.Query{Wait: time.Second, MaxBytes: 9, Wants: []watch.Want{{Partition: 2, After: 300}}, Prefix: []byte("p")}
	for name, c := range map[string]struct {
		got  []byte
		want string
	}{
		"get":             {encodeGet(258, getRequest{[]byte("k"), true}), "0102016b"},
		"item":            {encodeItem(item), "ac02e80707016b01740176"},
		"partitions":      {encodePartitions(0, []ring.PartitionID{1, 258}), "00000200010102"},
		"keys to read":    {encodeReadKeys(258, readKeysRequest{[][]byte{[]byte("k")}, [][]byte{[]byte("l")}}), "010201016b016c"},
		"transaction ID":  {encodeFixed(258, command.TxnID{Node: 1, Incarnation: 2, Seq: 3}), "010200000001000000020000000000000003"},
		"idempotency key": {encodeFixed(258, &command.IdempotencyKey{Hash: [16]byte{1}, BodyHash: [32]byte{2}}), "0102010000000000000000000000000000000200000000000000000000000000000000000000000000000000000000000000"},
		"lock":            {encodeLease(lease.Lease{FencingToken: 300, TTL: 2, Waiters: 3, Owner: "o"}), "ac0202036f"},
		"index":           {encodeIndex(258), "0000000000000102"},
		"history query":   {encodeHistoryQuery(0, query), "0000e807090102ac020170"},
		"history answers": {encodeHistoryAnswers([]watch.Answer{{Partition: 300, Status: watch.NoReplica}, {Partition: 1}}), "ac02020100020000"},
	} {
		if got := hex.EncodeToString(c.got); got != c.want {
			t.Errorf("%s: %s, want %s", name, got, c.want)
		}
	}
}
