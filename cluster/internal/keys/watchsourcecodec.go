package keys

import (
	"encoding/binary"
	"math"
	"time"

	"github.com/ringkv/ringkv/cluster/router"
	"github.com/ringkv/ringkv/cluster/watch"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
)

// encodeHistoryQuery encodes, behind two unused bytes: the wait in ms, the bytes, the number of wants, and of each the
// partition and the index. All are uvarints. Since level 5 a prefix may follow with its length.
func encodeHistoryQuery(p ring.PartitionID, q watch.Query) []byte {
	dst := router.AppendPartition(nil, p)
	dst = binary.AppendUvarint(dst, uint64(q.Wait/time.Millisecond))
	dst = binary.AppendUvarint(dst, uint64(q.MaxBytes))
	dst = binary.AppendUvarint(dst, uint64(len(q.Wants)))
	for _, w := range q.Wants {
		dst = binary.AppendUvarint(dst, uint64(w.Partition))
		dst = binary.AppendUvarint(dst, w.After)
	}
	if len(q.Prefix) > 0 {
		dst = codec.AppendBytes(dst, q.Prefix)
	}
	return dst
}

// decodeHistoryQuery reads what encodeHistoryQuery wrote behind the unused bytes.
func decodeHistoryQuery(b []byte) (watch.Query, error) {
	r := codec.Decoder{Rest: b}
	q := watch.Query{
		Wait:     time.Duration(r.UpTo(uint64(maxHistoryWait/time.Millisecond))) * time.Millisecond,
		MaxBytes: int(r.UpTo(maxHistoryBytes)),
	}
	for n := r.UpTo(maxHistoryWants); n > 0 && r.Err == nil; n-- {
		q.Wants = append(q.Wants, watch.Want{Partition: ring.PartitionID(r.UpTo(math.MaxUint16)), After: r.Uvarint()})
	}
	if r.Err == nil && len(r.Rest) > 0 {
		q.Prefix = r.Bytes()
	}
	if r.Finish() != nil {
		return watch.Query{}, router.ErrMalformed
	}
	return q, nil
}

// encodeHistoryAnswers encodes of each answer the partition, the verdict and, if it has one, the history with its length.
func encodeHistoryAnswers(answers []watch.Answer) []byte {
	var dst []byte
	for i := range answers {
		a := &answers[i]
		dst = binary.AppendUvarint(dst, uint64(a.Partition))
		dst = binary.AppendUvarint(dst, uint64(a.Status))
		if a.Status == watch.Found {
			dst = codec.AppendBytes(dst, change.AppendHistory(nil, &a.History))
		}
	}
	return dst
}

func decodeHistoryAnswers(b []byte) ([]watch.Answer, error) {
	r := codec.Decoder{Rest: b}
	var answers []watch.Answer
	for len(r.Rest) > 0 {
		a := watch.Answer{Partition: ring.PartitionID(r.UpTo(math.MaxUint16)), Status: watch.ReadStatus(r.UpTo(uint64(watch.NoReplica)))}
		if a.Status == watch.Found && r.Err == nil {
			var err error
			if a.History, err = change.DecodeHistory(r.Bytes()); err != nil {
				return nil, err
			}
		}
		answers = append(answers, a)
	}
	if r.Err != nil {
		return nil, router.ErrMalformed
	}
	return answers, nil
}

func encodeIndex(index uint64) []byte { return binary.BigEndian.AppendUint64(nil, index) }

func decodeIndex(b []byte) (uint64, error) {
	if len(b) != 8 {
		return 0, router.ErrMalformed
	}
	return binary.BigEndian.Uint64(b), nil
}
