// Package idempotency defines where nodes store the response to a request with an idempotency key: under the hash of that key, in the
// partition that the hash belongs to as if it were a key itself.
//
// A hash usually belongs to another partition than the keys of its request. That gives the transaction one more participant. So a key
// that a client generates begins with a place, as in "ringkv-at-07f-". That names one of 4,096 partitions, the most that a cluster can
// have, and its hash belongs to that one. Each partition of a smaller ring is a run of those, so the place holds for any cluster.
//
// Nodes of 0.9.0 ignore places. A client therefore generates one only from feature.PlacedResponses on. Stored data depends on all of this.
package idempotency

import (
	"crypto/rand"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"strconv"
	"strings"
	"sync"

	"github.com/ringkv/ringkv/ring"
)

// A place is placePrefix, a partition of placeRing in placeDigits hexadecimal digits, and "-".
const (
	placePrefix = "ringkv-at-"
	placeDigits = 3
	places      = 1 << (4 * placeDigits)
)

var placeRing, _ = ring.New(places) //nolint:gochecknoglobals // constant

// NewKey returns a random idempotency key whose response is stored in the partition of a key.
func NewKey(beside []byte) string {
	return fmt.Sprintf("%s%0*x-%s", placePrefix, placeDigits, int(placeRing.Partition(beside)), rand.Text())
}

// Place returns the beginning of an idempotency key that is its place, "" if it has none.
func Place(key string) string {
	const end = len(placePrefix) + placeDigits
	if len(key) <= end || key[end] != '-' || !strings.HasPrefix(key, placePrefix) {
		return ""
	}
	if strings.Trim(key[len(placePrefix):end], "0123456789abcdef") != "" {
		return ""
	}
	return key[:end+1]
}

// Hash returns the hash of an idempotency key. The principal separates the keys of different users: see keyformat.Principal. If the key
// has a place, a hash tag replaces the first 4 bytes.
func Hash(principal, key string) [16]byte {
	text := binary.AppendUvarint(make([]byte, 0, len(principal)+len(key)+1), uint64(len(principal)))
	text = append(append(text, principal...), key...)
	sum := sha256.Sum256(text)
	if place := Place(key); place != "" {
		partition, _ := strconv.ParseUint(place[len(placePrefix):][:placeDigits], 16, 16)
		copy(sum[:], tags()[partition][:])
	}
	return [16]byte(sum[:16])
}

// tags has, for each place, the last hash tag of two bytes that belongs to it. A test shows that every place has one.
//
//nolint:gochecknoglobals // constant once it is computed
var tags = sync.OnceValue(func() *[places][4]byte {
	var byPlace [places][4]byte
	for n := range 1 << 16 {
		tag := [4]byte{'{', byte(n >> 8), byte(n), '}'}
		if tag[1] != '}' && tag[2] != '}' {
			byPlace[placeRing.Partition(tag[:])] = tag
		}
	}
	return &byPlace
})
