package cluster

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

var changesSeed = seed.Flag("changes-seed", "of TestChangesAgainstModel")

// TestChangesAgainstModel draws writes, transactions that stay in doubt, expiry, restarts and lost change logs. After each cut the archive
// must equal a full backup of the same moment, and have all that was acknowledged.
func TestChangesAgainstModel(t *testing.T) {
	t.Parallel()
	tier.Long(t)
	s := changesSeed(t)
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 1, func(c *Config) { c.Tick = 100 * time.Millisecond })
		m := &changesModel{
			testCluster: c, rng: rand.New(rand.NewPCG(s, 0)), archive: c.beginArchive(),
			values: make(map[string][]byte), hashes: make(map[[16]byte]bool),
		}
		for i := 0; len(m.keys[0]) < 3 || len(m.keys[1]) < 3; i++ {
			if key, p := fmt.Sprint("k", i), c.partitionOfKey(fmt.Sprint("k", i)); p < 2 && len(m.keys[p]) < 3 {
				m.keys[p] = append(m.keys[p], key)
			}
		}
		const cuts = 60
		for range cuts {
			for range m.rng.IntN(6) {
				m.step()
			}
			m.cut()
		}
		if m.compared < cuts/2 {
			t.Errorf("seed %d: only %d cuts had the moment of their full backup", s, m.compared)
		}
	})
}

// changesModel drives two partitions of one node, and plays the coordinator of their transactions.
type changesModel struct {
	*testCluster
	rng      *rand.Rand
	keys     [2][]string // of each partition. The first has a TTL, and transactions only test it
	archive  *archived
	compared int

	values map[string][]byte // acknowledged, of keys without a TTL; nil if deleted
	hashes map[[16]byte]bool // acknowledged idempotency keys
	open   []*modelTxn       // in doubt in partition 1
	seq    uint64
}

// modelTxn is a transaction that has voted in partition 1. It has committed in partition 0, or is not prepared there.
type modelTxn struct {
	seq    uint64
	locks  []string
	commit func() // in partition 0; nil once that is done
}

func (m *changesModel) step() {
	switch n := m.rng.IntN(40); {
	case n < 7:
		m.write()
	case n < 10:
		m.single()
	case n < 15:
		m.writeTTL()
	case n < 25:
		m.begin()
	case n < 33 && len(m.open) > 0:
		m.end(m.rng.IntN(len(m.open)))
	case n < 38:
		time.Sleep(time.Duration(1+m.rng.IntN(4)) * 100 * time.Millisecond)
	case n == 38:
		m.loseChangeLog(0, ring.PartitionID(m.rng.IntN(2)))
	case n == 39:
		m.restartAfter(0, func() {})
		ready(m.t, m.nodes[0])
	}
}

func (m *changesModel) locked(key string) bool {
	return slices.ContainsFunc(m.open, func(t *modelTxn) bool { return slices.Contains(t.locks, key) })
}

// draw returns a key without a TTL, and a new value or nil. Some values are too long for the change log.
func (m *changesModel) draw(p int) (key string, value []byte) {
	key = m.keys[p][1+m.rng.IntN(2)]
	switch value = fmt.Append(nil, m.rng.Uint32()); m.rng.IntN(20) {
	case 0:
		return key, bytes.Repeat(value, 10_000)
	case 1, 2, 3, 4:
		return key, nil
	}
	return key, value
}

func (m *changesModel) write() {
	key, value := m.draw(m.rng.IntN(2))
	w := keys.Write{Key: []byte(key), Value: value, ContentType: fmt.Sprint("text/x", len(value))}
	if value == nil {
		w = keys.Write{Key: w.Key, Delete: true}
	}
	if !m.locked(key) && (value != nil || m.values[key] != nil) {
		_, _, err := m.nodes[0].Write(m.t.Context(), w)
		m.must("write", err)
		m.values[key] = value
	}
}

func (m *changesModel) writeTTL() {
	if key := m.keys[1][0]; !m.locked(key) {
		_, _, err := m.nodes[0].Write(m.t.Context(), keys.Write{Key: []byte(key), Value: []byte("brief"), TTL: 100 * time.Millisecond})
		m.must("write", err)
	}
}

// hash returns the idempotency key of the newest transaction. It belongs to partition 0.
func (m *changesModel) hash() [16]byte {
	hash := [16]byte{byte(m.seq), byte(m.seq >> 8)}
	for m.partitionOfKey(string(hash[:])) != 0 {
		hash[2]++
	}
	return hash
}

// single runs a transaction in partition 0 alone. It stores its idempotency key without delay, so often in the millisecond of a cut.
func (m *changesModel) single() {
	m.seq++
	key, value := m.keys[0][1], fmt.Append(nil, m.seq)
	m.send(0, command.KindSingle, m.seq, command.Txn{Prepare: &command.Prepare{
		Protocol: command.OnePhase, Participants: []ring.PartitionID{0}, Partitions: 4, IdempotencyKey: &command.IdempotencyKey{Hash: m.hash()},
		Then: []command.TxnOp{{Kind: command.OpPut, Key: []byte(key), Value: value}},
	}})
	m.send(0, command.KindCommit, m.seq, command.Txn{Decision: command.DecideThen, Response: []byte("done")})
	m.values[key], m.hashes[m.hash()] = value, true
}

// begin prepares a transaction in partition 1, and usually commits it in partition 0.
func (m *changesModel) begin() {
	m.seq++
	txn, writes := &modelTxn{seq: m.seq}, make(map[string][]byte)
	var prepares [2]command.Prepare
	for p := range prepares {
		prepares[p] = command.Prepare{Protocol: command.Auto, Participants: []ring.PartitionID{0, 1}, Partitions: 4}
		key, value := m.draw(p)
		op := command.TxnOp{Index: uint32(p), Kind: command.OpPut, Key: []byte(key), Value: value}
		switch {
		case p == 1 && (m.locked(key) || m.rng.IntN(2) == 0):
			op = command.TxnOp{Index: 1, Kind: command.OpGet, Key: []byte(m.keys[1][0])}
		case value == nil:
			op.Kind, writes[key] = command.OpDelete, nil
		default:
			writes[key] = value
		}
		if prepares[p].Then = []command.TxnOp{op}; p == 1 {
			txn.locks = []string{string(op.Key)}
		}
	}
	hash := m.hash()
	prepares[0].IdempotencyKey = &command.IdempotencyKey{Hash: hash}
	if reply := m.try(1, command.KindPrepare, txn.seq, command.Txn{Prepare: &prepares[1]}); reply.Kind != command.ReplyYes {
		return // a deferred expiry waits for the key
	}
	txn.commit = func() {
		m.send(0, command.KindPrepare, txn.seq, command.Txn{Prepare: &prepares[0]})
		m.send(0, command.KindCommit, txn.seq, command.Txn{Decision: command.DecideThen, Response: []byte("done")})
		maps.Copy(m.values, writes)
		m.hashes[hash], txn.commit = true, nil
	}
	if m.open = append(m.open, txn); m.rng.IntN(3) > 0 {
		txn.commit()
	}
}

func (m *changesModel) end(i int) {
	txn := m.open[i]
	if txn.commit != nil && m.rng.IntN(2) == 0 {
		txn.commit()
	}
	if txn.commit == nil {
		m.send(1, command.KindCommit, txn.seq, command.Txn{Decision: command.DecideThen})
	} else {
		m.send(1, command.KindAbort, txn.seq, command.Txn{Final: true})
	}
	m.open = slices.Delete(m.open, i, i+1)
}

func (m *changesModel) try(p ring.PartitionID, kind command.Kind, seq uint64, txn command.Txn) *command.TxnReply {
	txn.ID, txn.Attempt = command.TxnID{Node: 9, Incarnation: 1, Seq: seq}, 1
	res, err := m.nodes[0].txns.Transact(m.t.Context(), p, command.Append(nil, &command.Command{Kind: kind, Txn: &txn}))
	if err != nil || res.Txn == nil {
		m.t.Fatalf("partition %d answers %v of transaction %d with %+v, %v", p, kind, seq, res, err)
	}
	return res.Txn
}

func (m *changesModel) send(p ring.PartitionID, kind command.Kind, seq uint64, txn command.Txn) {
	if reply := m.try(p, kind, seq, txn); reply.Alarm != "" || reply.Kind == command.ReplyNo {
		m.t.Fatalf("partition %d answers %v of transaction %d with %+v", p, kind, seq, reply)
	}
}

// cut extends the archive, and writes between the cut and the first byte.
func (m *changesModel) cut() {
	var full archived
	full.add(m.testCluster, m.backup(""))
	values, hashes := maps.Clone(m.values), maps.Clone(m.hashes)
	file, err := m.changes(0, m.archive, func() {
		if m.rng.IntN(2) == 0 {
			m.write()
		}
	})
	m.must("changes", err)
	a := m.archive
	a.add(m.testCluster, file)
	for key, value := range values {
		if k, ok := a.keys[key]; ok != (value != nil) || k.Sum != crc32.ChecksumIEEE(value) {
			m.t.Fatalf("the archive has %s as %+v, not its acknowledged value %.12q", key, k, value)
		}
	}
	if !maps.Equal(a.hashes, hashes) {
		m.t.Fatalf("the archive has %d idempotency keys of %d acknowledged ones", len(a.hashes), len(hashes))
	}
	if a.header.Number == full.header.Number {
		if m.compared++; !maps.Equal(a.keys, full.keys) {
			m.t.Fatalf("the archive has %v, a full backup %v", a.keys, full.keys)
		}
	}
}
