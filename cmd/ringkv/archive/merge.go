package archive

import (
	"context"
	"fmt"
	"hash/maphash"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// Contents counts the keys of a moment.
type Contents struct {
	Keys, Bytes uint64 // Bytes of keys and values

	// Only from Moment.Write:
	Indexes       int  // definitions in the header
	RevokedTokens int  // access tokens that were left out, because they were revoked or have expired since
	TokensInDoubt bool // the archive's newest files are damaged, and may have revoked further tokens
}

func (c *Contents) add(it *command.RestoredItem) {
	c.Keys++
	c.Bytes += uint64(len(it.Key) + len(it.Value))
}

// hashSet remembers byte strings by 128 bits each. Its seeds are random, so no choice of keys makes a collision likely.
type hashSet struct {
	seeds  [2]maphash.Seed
	hashes map[[2]uint64]struct{}
}

func newHashSet() hashSet {
	return hashSet{[2]maphash.Seed{maphash.MakeSeed(), maphash.MakeSeed()}, map[[2]uint64]struct{}{}}
}

// isNew reports whether the set lacks b. With remember it adds b.
func (s hashSet) isNew(b []byte, remember bool) bool {
	h := [2]uint64{maphash.Bytes(s.seeds[0], b), maphash.Bytes(s.seeds[1], b)}
	_, known := s.hashes[h]
	if !known && remember {
		s.hashes[h] = struct{}{}
	}
	return !known
}

// sink takes the result of a merge.
type sink struct {
	record func(*command.RestoredRecord) error // its Encoded is outdated, and its byte slices are valid only during the call
	block  func() error                        // after each block that was read, also if none of its records counts
}

// merge is one pass over a chain, from the newest file to the oldest.
type merge struct {
	sink
	keys, responses hashSet // that a newer record has decided

	// Set by the newest file:
	moment   *backupfile.Position
	ring     *ring.Ring
	manifest *backupfile.Manifest
	want     Contents

	newer *backupfile.Position // of the last file that was read; its lineages reach back only to the next one
	whole []bool               // by partition: a newer file has all its keys
	found Contents
}

// merge passes the keys and idempotency keys of a chain's first file to out, each once. It returns that file's manifest.
func (a *Archive) merge(ctx context.Context, chain []File, progress Progress, out sink) (*backupfile.Manifest, Contents, error) {
	m := merge{sink: out, keys: newHashSet(), responses: newHashSet()}
	for err := range a.readAll(ctx, chain, progress, m.file) {
		if err != nil {
			return nil, Contents{}, withoutFile(ctx, err)
		}
	}
	if m.found != m.want {
		return nil, Contents{}, fmt.Errorf("%w: those up to %s have %d keys of %d bytes, but the cluster had %d of %d. "+
			"This happens if its data directories were rolled back. Use an earlier restore point, and give the archiver a new target",
			ErrMismatch, chain[0].Name, m.found.Keys, m.found.Bytes, m.want.Keys, m.want.Bytes)
	}
	return m.manifest, m.found, nil
}

func (m *merge) file(r *reader) (err error) {
	newest := m.moment == nil
	if newest {
		m.moment, m.whole = r.position, make([]bool, len(r.position.Partitions))
		if m.ring, err = ring.New(len(m.whole)); err != nil {
			return fmt.Errorf("%w (%w)", backupfile.ErrDamaged, err)
		}
	}
	if !newest && !r.position.Precedes(m.newer) {
		return fmt.Errorf("%w (it does not precede the restore point)", ErrForeignFile)
	}
	m.newer = r.position
	err = r.eachBlock(func(records []byte) error {
		if err := r.visit(records, func(rec *command.RestoredRecord) error { return m.take(r, rec) }); err != nil {
			return err
		}
		return asSinkError(m.block())
	})
	if err != nil {
		return err
	}
	for _, p := range r.Header.Whole {
		if int(p) >= len(m.whole) {
			return backupfile.ErrDamaged
		}
		m.whole[p] = true
	}
	if newest {
		m.manifest, m.want = r.Manifest, contentsOf(r.file, r.Manifest)
	}
	return nil
}

// contentsOf returns what the cluster had at the restore point of a file.
func contentsOf(f File, m *backupfile.Manifest) Contents {
	if f.Full {
		return Contents{Keys: m.Keys, Bytes: m.Bytes}
	}
	return Contents{Keys: m.ClusterKeys, Bytes: m.ClusterBytes}
}

// take passes a record on, unless a newer one has decided. A full backup is the last file and has each key once, so it adds no hashes.
func (m *merge) take(r *reader, rec *command.RestoredRecord) error {
	remember := !r.file.Full
	switch {
	case rec.Deleted != nil:
		m.keys.isNew(rec.Deleted, remember)
		return nil
	case rec.Item != nil:
		p := m.ring.Partition(rec.Item.Key)
		if m.whole[p] || !m.keys.isNew(rec.Item.Key, remember) {
			return nil
		}
		if rec.Item.TTL > 0 {
			rec.Item.TTL = max(m.timeLeft(r, p, rec.Item.TTL), 1)
		}
		m.found.add(rec.Item)
	default:
		hash := rec.Response.Hash[:]
		rec.Response.TTL = m.timeLeft(r, m.ring.Partition(hash), rec.Response.TTL)
		if !m.responses.isNew(hash, remember) || rec.Response.TTL == 0 {
			return nil
		}
	}
	return asSinkError(m.record(rec))
}

// timeLeft returns what is left of a TTL at the moment, 0 if it is over.
func (m *merge) timeLeft(r *reader, p ring.PartitionID, ttl command.Millis) command.Millis {
	then, now := r.position.Partitions[p].Clock, m.moment.Partitions[p].Clock
	if now <= then { // a new leader's clock may be a little behind
		return ttl
	}
	return ttl - min(ttl, now-then)
}
