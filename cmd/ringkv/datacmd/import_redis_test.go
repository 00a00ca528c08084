package datacmd

import (
	"bytes"
	"encoding/gob"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/redissource"
)

// TestDeadlinesRunDuringAnImport lets each write take a minute.
func TestDeadlinesRunDuringAnImport(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var file bytes.Buffer
		out, in := gob.NewEncoder(&file), time.Now().Add
		deadlines := []time.Time{in(time.Microsecond), in(time.Minute), {}, in(time.Hour - time.Microsecond)}
		for _, deadline := range deadlines {
			if err := out.Encode(redissource.Record{Key: "k", Deadline: deadline}); err != nil {
				t.Fatal(err)
			}
		}
		records, rounds := redisRecords{in: gob.NewDecoder(&file), left: len(deadlines)}, 0
		var ttls []time.Duration
		for ; records.left > 0; rounds++ {
			for item, err := range records.round {
				if err != nil {
					t.Fatal(err)
				}
				ttls = append(ttls, item.TTL)
				time.Sleep(time.Minute)
			}
		}
		if want := []time.Duration{time.Millisecond, 0, 58 * time.Minute}; !slices.Equal(ttls, want) || records.expired != 1 || rounds != 3 {
			t.Errorf("TTLs %v, %d expired, %d rounds; want %v, 1, 3", ttls, records.expired, rounds, want)
		}
	})
}
