// Package job defines what the table breadth asks of a caller, and what it gets back. Both travel as JSON, and breadth.py reads the same.
package job

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// Job is the use of one feature through one interface.
type Job struct {
	Feature   string
	Interface string
	Nodes     []string // their HTTP addresses
	Redis     string   // the address of a Redis port
	Seed      uint64
	Seconds   float64 // of a feature that is repeated
	Scratch   string  // a prefix that no other job uses

	Prefix string // of the stored keys, records or journals
	Count  int    // of those; a journal counts for its entries
	Bytes  int    // of a value
	Batch  int    // keys in one call of get-many and put-many
}

// Result is what a caller has done, without its start.
type Result struct {
	Operations int // calls, or the keys of a call that has many
	CPU        time.Duration
	Elapsed    time.Duration
}

// The names that a job's records have.
const (
	Index       = "by-amount"
	States      = 5 // A record's field state is "s0" to "s4".
	MaxAmount   = 1_000_000
	PageRecords = 50
	WideKeys    = 16 // of write16
)

// Group returns the consumer group of a job. It exists before the job runs.
func (j *Job) Group() client.Group {
	return client.Group{Journals: j.Prefix, Positions: j.Scratch + "group/", Effects: []string{j.Scratch + "handled/"}}
}

// Random returns the random numbers of a job. All interfaces in Go draw the same.
func (j *Job) Random() *rand.Rand { return rand.New(rand.NewPCG(j.Seed, 0)) }

// Key returns the stored key with a number below Count.
func (j *Job) Key(i int) string { return fmt.Sprint(j.Prefix, i) }

// Keys returns so many different stored keys.
func (j *Job) Keys(r *rand.Rand, n int) []string {
	keys, first := make([]string, n), r.IntN(j.Count)
	for i := range keys {
		keys[i] = j.Key((first + i) % j.Count)
	}
	return keys
}

// Value returns Bytes random bytes.
func (j *Job) Value() []byte {
	value, r := make([]byte, j.Bytes), j.Random()
	for i := range value {
		value[i] = byte(r.Uint32())
	}
	return value
}

// Repeat calls step for Seconds, and adds up the operations that it returns.
func (j *Job) Repeat(step func() (int, error)) (operations int, err error) {
	for began := time.Now(); err == nil && (operations == 0 || time.Since(began).Seconds() < j.Seconds); {
		var n int
		n, err = step()
		operations += n
	}
	return operations, err
}
