package txn

import (
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base32"
	"encoding/binary"
	"fmt"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// An ID for clients is the base32 encoding of node, incarnation, seq and primary as varints, followed by a checksum. It has only
// lower-case letters and digits, so it never needs escaping.
const (
	checkBytes = 8
	maxIDBytes = binary.MaxVarintLen32 + binary.MaxVarintLen32 + binary.MaxVarintLen64 + binary.MaxVarintLen16 + checkBytes
	maxIDChars = (8*maxIDBytes + 4) / 5
)

//nolint:gochecknoglobals // never modified; creating it took a third of the time of FormatID
var idEncoding = base32.NewEncoding("0123456789abcdefghijklmnopqrstuv").WithPadding(base32.NoPadding)

// firstPrivateSeq is the lowest seq whose ID is keyed with IDKeys.Private. So the seq alone decides, and all nodes give a transaction the
// same ID. Stored records may have lower seqs. Counting from 1 to here in one incarnation would have taken years.
const firstPrivateSeq = 1 << 41

// IDKeys are the keys of the checksums in the IDs of a cluster.
type IDKeys struct {
	Cluster string // the cluster's ID, which every client can read
	Private string // unknown to clients, so that they cannot make the IDs of others; "" if there is none
}

// Format returns the ID for clients.
func (k IDKeys) Format(t command.TxnID, primary ring.PartitionID) string {
	return FormatID(t, primary, k.of(t))
}

// Parse decodes what Format returned. Other input gives ErrNotFound.
func (k IDKeys) Parse(s string) (command.TxnID, ring.PartitionID, error) {
	for _, key := range [...]string{k.Private, k.Cluster} {
		if t, primary, ok := parseID(s, key); ok && key == k.of(t) {
			return t, primary, nil
		}
	}
	return command.TxnID{}, 0, fmt.Errorf("transaction id %.64q: %w", s, ErrNotFound)
}

func (k IDKeys) of(t command.TxnID) string {
	if t.Seq >= firstPrivateSeq && t.Incarnation != 0 && k.Private != "" { // incarnation 0: read-only, without a status
		return k.Private
	}
	return k.Cluster
}

// FormatID returns the ID for clients without a private key. Its checksum is keyed with the cluster ID, so a mistyped ID or one of
// another cluster is detected without asking a group.
func FormatID(t command.TxnID, primary ring.PartitionID, clusterID string) string {
	b := make([]byte, 0, maxIDBytes)
	b = binary.AppendUvarint(b, uint64(t.Node))
	b = binary.AppendUvarint(b, uint64(t.Incarnation))
	b = binary.AppendUvarint(b, t.Seq)
	b = binary.AppendUvarint(b, uint64(primary))
	check := checkOf(b, clusterID)
	return string(idEncoding.AppendEncode(make([]byte, 0, maxIDChars), append(b, check[:]...)))
}

func parseID(s, clusterID string) (t command.TxnID, primary ring.PartitionID, ok bool) {
	if len(s) > maxIDChars {
		return t, 0, false
	}
	b, err := idEncoding.DecodeString(s)
	if err != nil || len(b) <= checkBytes || idEncoding.EncodeToString(b) != s { // spare bits must be zero
		return t, 0, false
	}
	body, check := b[:len(b)-checkBytes], b[len(b)-checkBytes:]
	if right := checkOf(body, clusterID); subtle.ConstantTimeCompare(check, right[:]) == 0 {
		return t, 0, false
	}
	d := codec.Decoder{Rest: body}
	t.Node = ring.NodeID(d.UpTo(1<<32 - 1))
	t.Incarnation = uint32(d.UpTo(1<<32 - 1))
	t.Seq = d.Uvarint()
	primary = ring.PartitionID(d.UpTo(1<<16 - 1))
	return t, primary, d.Finish() == nil
}

// checkOf returns the first bytes of HMAC-SHA256 (RFC 2104) over body, keyed with the cluster ID. crypto/hmac takes twice the
// time and eight allocations, which were 1 % of a transaction.
func checkOf(body []byte, clusterID string) (check [checkBytes]byte) {
	var key [sha256.BlockSize]byte
	if len(clusterID) <= len(key) {
		copy(key[:], clusterID)
	} else {
		long := sha256.Sum256([]byte(clusterID))
		copy(key[:], long[:])
	}
	inner := sha256.Sum256(append(padded(&key, 0x36), body...))
	outer := sha256.Sum256(append(padded(&key, 0x5c), inner[:]...))
	copy(check[:], outer[:])
	return check
}

// padded returns the key's block XOR pad, with capacity for the data that is hashed after it.
func padded(key *[sha256.BlockSize]byte, pad byte) []byte {
	block := make([]byte, len(key), len(key)+max(maxIDBytes, sha256.Size))
	for i, k := range key {
		block[i] = k ^ pad
	}
	return block
}
