package storage

import (
	"crypto/sha256"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/memdb"
)

// Each case has far more records than the sample. The estimate must be within a fifth of all that is stored.
func TestEstimateSize(t *testing.T) {
	const records, samples = 1000, 128
	put := func(c command.Command) func(*Partition, engine.Batch, int) error {
		return func(p *Partition, b engine.Batch, i int) error {
			c.Kind, c.Key = command.KindPut, fmt.Appendf(nil, "%0100d", i)
			_, err := p.Apply(b, uint64(i+1), 1, command.Append(nil, &c))
			return err
		}
	}
	respond := func(bytes int) func(*Partition, engine.Batch, int) error {
		return func(p *Partition, b engine.Batch, i int) error {
			hash := sha256.Sum256(fmt.Append(nil, i))
			r := &idempotencyRecord{hash: [16]byte(hash[:16])}
			if err := b.Set(layout.IdempotencyExpiryKey(p.id, 1, r.hash[:]), nil); err != nil {
				return err
			}
			return p.writeIdempotency(b, r, make([]byte, bytes))
		}
	}
	for name, write := range map[string]func(*Partition, engine.Batch, int) error{
		"values":          put(command.Command{Value: make([]byte, 100)}),
		"expiry times":    put(command.Command{TTL: 1000}),
		"content types":   put(command.Command{ContentType: strings.Repeat("t", 100)}),
		"short responses": respond(10),
		"long responses":  respond(maxInlineBody + 1),
		"client locks": func(p *Partition, b engine.Batch, i int) error {
			return b.Set(fmt.Append(layout.AppendPrefix(nil, p.id, layout.BucketLease), i), make([]byte, 100))
		},
	} {
		t.Run(name, func(t *testing.T) {
			must := func(err error) {
				t.Helper()
				if err != nil {
					t.Fatal(err)
				}
			}
			b := memdb.New().Batch()
			defer b.Discard()
			p, err := OpenPartition(b, 1)
			must(err)
			for i := range records {
				must(write(p, b, i))
			}
			must(p.Flush(b))
			stored := 0.0
			start, end := layout.StateRange(p.id)
			must(b.Scan(start, end, false, func(key, value []byte) (bool, error) {
				stored += float64(len(key) + len(value))
				return true, nil
			}))
			_, got, err := EstimateSize(b, p.id, samples, records)
			must(err)
			if math.Abs(float64(got)-stored) > stored/5 {
				t.Errorf("%d bytes, and %.0f are stored", got, stored)
			}
		})
	}
}
