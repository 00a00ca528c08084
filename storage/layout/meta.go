package layout

import (
	"encoding/binary"
	"errors"
	"slices"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
)

// Format 1 has no Longest, format 2 no expiry threshold, format 3 no Restore, format 4 no standby and no suspension, and format 5 no
// timelines, no switchover and no ProtectedFrom. A partition gets the lowest format from 3 on that holds its state, so that older builds
// understand it.
const (
	metaFormat           = 6
	metaWithoutTimelines = 5
	metaWithoutStandby   = 4
	metaWithoutRestore   = 3
	metaWithoutHorizon   = 2
	metaWithoutLongest   = 1
)

// MaxConfBytes is the length of the longest raft configuration that a partition stores. That suffices for about a thousand
// members, as every node is a member of the metadata group.
const MaxConfBytes = 8 << 10

// AppendMeta appends the encoding of m.
func AppendMeta(dst []byte, m *Meta) []byte {
	format := m.format()
	dst = append(dst, format)
	for _, v := range [...]uint64{
		m.Applied, m.AppliedTerm, uint64(m.Revision), uint64(m.LastRemoval), uint64(m.Clock), m.Keys, m.Bytes, m.Longest,
	} {
		dst = binary.AppendUvarint(dst, v)
	}
	dst = codec.AppendUvarints(dst, uint64(m.ExpiryThreshold.At), m.Expired, m.ExpiredBytes)
	if format > metaWithoutRestore {
		dst = append(binary.AppendUvarint(dst, m.Restore.ID), m.Restore.flags())
	}
	if format > metaWithoutStandby {
		dst = command.AppendStandbyProgress(append(dst, codec.BoolByte(m.Restore.Standby)), &m.Restore.Progress)
		dst = binary.AppendUvarint(dst, m.Suspension)
	}
	if format > metaWithoutTimelines {
		dst = AppendTimelines(dst, m.Timelines)
		dst = m.Switchover.Append(dst)
		dst = binary.AppendUvarint(dst, uint64(m.ProtectedFrom))
	}
	return codec.AppendBytes(codec.AppendBytes(dst, m.ExpiryThreshold.Key), m.Conf)
}

func (m *Meta) format() byte {
	switch {
	case len(m.Timelines) > 0, m.Switchover != Switchover{}, m.ProtectedFrom != 0:
		return metaFormat
	case m.Restore.Standby, m.Suspension != 0:
		return metaWithoutTimelines
	case m.Restore != Restore{}:
		return metaWithoutStandby
	}
	return metaWithoutRestore
}

// DecodeMeta decodes what AppendMeta wrote. The result owns its memory.
func DecodeMeta(b []byte) (Meta, error) {
	d := command.NewDecoder(b)
	format := d.Byte()
	if format < metaWithoutLongest || format > metaFormat {
		d.Fail(codec.ErrFormat)
	}
	m := Meta{
		Applied:     d.Uvarint(),
		AppliedTerm: d.Uvarint(),
		Revision:    command.Version(d.Uvarint()),
		LastRemoval: command.Version(d.Uvarint()),
		Clock:       command.Millis(d.Uvarint()),
		Keys:        d.Uvarint(),
		Bytes:       d.Uvarint(),
	}
	if m.Longest = min(m.Bytes, command.MaxValueBytes); format != metaWithoutLongest {
		m.Longest = d.Uvarint()
	}
	if format > metaWithoutHorizon {
		m.ExpiryThreshold.At, m.Expired, m.ExpiredBytes = command.Millis(d.Uvarint()), d.Uvarint(), d.Uvarint()
		if format > metaWithoutRestore {
			m.Restore.ID = d.Uvarint()
			flags := d.Enum(restoreLoading | restoreSealed)
			m.Restore.Loading, m.Restore.GivenUp, m.Restore.Sealed = flags&restoreLoading != 0, flags&restoreGivenUp != 0, flags&restoreSealed != 0
		}
		if format > metaWithoutStandby {
			m.Restore.Standby, m.Restore.Progress = d.Enum(1) == 1, d.StandbyProgress()
			m.Suspension = d.Uvarint()
		}
		if format > metaWithoutTimelines {
			m.Timelines = DecodeTimelines(&d.Decoder)
			m.Switchover = Switchover{Cancelable: d.Enum(1) == 1, Successor: string(d.Bytes())}
			m.ProtectedFrom = command.Version(d.Uvarint())
		}
		if key := d.Bytes(); len(key) > 0 {
			m.ExpiryThreshold.Key = slices.Clone(key)
		}
	}
	if conf := d.Bytes(); len(conf) > 0 {
		m.Conf = slices.Clone(conf)
	}
	if err := d.Finish(); err != nil {
		return Meta{}, engine.Corruptf("meta record: %v", err)
	}
	return m, nil
}

// ReadMeta returns the bookkeeping of a partition, the zero Meta if there is none.
func ReadMeta(r engine.Reader, id ring.PartitionID) (Meta, error) {
	b, err := r.Get(MetaKey(id, MetaRecord))
	switch {
	case errors.Is(err, engine.ErrNotFound):
		return Meta{}, nil
	case err != nil:
		return Meta{}, err
	}
	return DecodeMeta(b)
}

// Partitions returns the partitions that the engine has anything of, in ascending order. That includes those with a Marker.
func Partitions(r engine.Reader) ([]ring.PartitionID, error) {
	var ids []ring.PartitionID
	for next, more := ring.PartitionID(0), true; more; {
		start, end := AppendPrefix(nil, next, BucketMeta)[:2], AppendPrefix(nil, IndexPartition, BucketMeta)[:2]
		if next >= IndexPartition { // the key index is no partition, and its damage must not fail the search
			start, end = AppendPrefix(nil, ring.MetaPartition, BucketMeta), nil
		}
		next, more = IndexPartition, end != nil
		err := r.Scan(start, end, true, func(k, _ []byte) (bool, error) {
			if len(k) < PrefixBytes {
				return false, engine.Corruptf("engine key of %d bytes", len(k))
			}
			id := partitionOf(k)
			if id == ring.MetaPartition && k[PrefixBytes-1] == byte(BucketMeta) && k[PrefixBytes] == metaDurableLog {
				return true, nil
			}
			ids = append(ids, id)
			next, more = id+1, id != ring.MetaPartition
			return false, nil
		})
		if err != nil {
			return nil, err
		}
	}
	return ids, nil
}

// Meta is the bookkeeping of a partition's replica. It changes in the same batch as the data that it describes.
type Meta struct {
	Applied     uint64          // index of the last applied log entry
	AppliedTerm uint64          // its term
	Conf        []byte          // raft configuration as of Applied, not interpreted here
	Revision    command.Version // newest version
	LastRemoval command.Version // version of the last deletion or expiry; no absent key has a newer one
	Clock       command.Millis  // partition clock as of Applied
	Keys        uint64          // stored keys, including expired ones that are not purged yet
	Bytes       uint64          // of these keys and their values
	Longest     uint64          // upper bound of the length of a value

	ExpiryThreshold ExpiryThreshold // read-only; the Meta owns it
	Expired         uint64          // how many of Keys have expired
	ExpiredBytes    uint64          // how many of Bytes belong to them

	Restore Restore

	// Suspension is the highest epoch of a command.KindSuspend. See Suspends.
	Suspension uint64
	Switchover Switchover // zero unless partition 0 is suspended

	// Timelines are those of the last terms that a backup has seen, the oldest first. Copies of a Meta share the slice, so it is replaced
	// and never changed.
	Timelines []Timeline

	// ProtectedFrom is 0 until the first entry of feature.ProtectedKeys. A key with a lower version was last written below that level.
	ProtectedFrom command.Version
}

// Switchover is what partition 0 knows of a switchover in its present suspension; since feature.Switchovers.
type Switchover struct {
	// Cancelable says that a switchover has begun the suspension, and may end it again. A suspension that an operator has asked for may
	// keep the cluster from serving beside a standby that has taken over in a failover.
	Cancelable bool
	Successor  string // the ID of the one cluster that may take over; "" if none is recorded
}

// Append appends the encoding of s.
func (s Switchover) Append(dst []byte) []byte {
	return codec.AppendBytes(append(dst, codec.BoolByte(s.Cancelable)), []byte(s.Successor))
}

// Restore is the backup that was restored last, or is being restored.
type Restore struct {
	ID      uint64 // 0: none
	Loading bool   // the partition has only a part of it
	GivenUp bool   // it was deleted again, or with Loading is being deleted; it must not begin once more
	Sealed  bool   // while Loading: it cannot be given up any more

	Standby  bool                    // it takes steps while Loading, and was promoted otherwise; since feature.Standbys
	Progress command.StandbyProgress // zero unless Standby
}

// The flags of a Restore on disk. Below feature.ExclusiveRestores, only one of the first two is set.
const (
	restoreLoading = 1 << iota
	restoreGivenUp
	restoreSealed
)

func (r *Restore) flags() byte {
	return codec.BoolByte(r.Loading)*restoreLoading | codec.BoolByte(r.GivenUp)*restoreGivenUp | codec.BoolByte(r.Sealed)*restoreSealed
}

// Live returns the number of keys that a reader sees, and the bytes of these keys and their values.
func (m *Meta) Live() (keys, bytes uint64) { return m.Keys - m.Expired, m.Bytes - m.ExpiredBytes }
