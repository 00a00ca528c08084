// Package sizetest supports measurements with more data than memory: the data, a cgroup that limits the page cache too, and counts of
// what a process has used. It is for tests only, and all but the data needs Linux.
package sizetest

import (
	"fmt"
	"math/rand/v2"
	"sync"
)

// MaxValueBytes is the length of the longest value.
const MaxValueBytes = 1 << 20

// Scatter maps numbers to distinct numbers in random order.
func Scatter(n int) uint64 {
	x := uint64(n) * 0x9E3779B97F4A7C15
	return (x ^ x>>32) * 0xD6E8FEB86659FD93
}

// Value returns the value number n, which is read-only. It is a piece of a long text of JSON records.
func Value(n, length int) []byte {
	text := records()
	at := int(Scatter(n) >> 8 % uint64(len(text)-MaxValueBytes))
	return text[at : at+length : at+length]
}

//nolint:gochecknoglobals // built once, and never written
var records = sync.OnceValue(func() (text []byte) {
	rng := rand.New(rand.NewPCG(1, 2))
	words := make([]string, 2000)
	for i := range words {
		for range 3 + rng.IntN(7) {
			words[i] += string(rune('a' + rng.IntN(26)))
		}
	}
	word := func() string { return words[rng.IntN(1+rng.IntN(len(words)))] }
	states := []string{"open", "paid", "shipped", "returned"}
	for len(text) < 2*MaxValueBytes {
		text = fmt.Appendf(text, `{"id":"%016x","customer":"%s %s","state":%q,"amount":%d,"currency":"EUR",`+
			`"created":"2025-%02d-%02dT%02d:%02d:00Z","note":"%s %s %s"},`, rng.Uint64(), word(), word(), states[rng.IntN(len(states))],
			rng.IntN(100_000), 1+rng.IntN(12), 1+rng.IntN(28), rng.IntN(24), rng.IntN(60), word(), word(), word())
	}
	return text
})
