package keyformat

import (
	"crypto/sha256"
	"encoding/binary"
)

// This file hashes idempotency keys. Nodes store the outcome of a request under the hash, in the partition that the hash belongs
// to as if it were a key. A client that computes it can choose an idempotency key for a partition.

// IdempotencyHash returns the hash of an idempotency key. The principal separates the keys of different users: see Principal. Stored data
// depends on the result.
func IdempotencyHash(principal, key string) [16]byte {
	text := binary.AppendUvarint(make([]byte, 0, len(principal)+len(key)+1), uint64(len(principal)))
	text = append(append(text, principal...), key...)
	sum := sha256.Sum256(text)
	return [16]byte(sum[:16])
}
