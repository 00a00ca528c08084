// Package backupfile reads and writes the format of backups: DESIGN.md.
package backupfile

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"time"

	"github.com/klauspost/compress/zstd"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

// The versions of the format.
const (
	// Version is that of backups. NewReader reads it and all lower ones.
	Version = 1
	// changesVersion is that of the changes since a backup. No restore takes it, because it lacks the keys that did not change.
	changesVersion = 2
)

// magic begins every backup, whatever its version.
const magic = "ringkv backup\n"

// ageMagic begins a file that age has encrypted. It must be as long as magic.
const ageMagic = "age-encryption"

type blockKind uint8

// The kinds of blocks. The numbers are in backups: append only.
const (
	blockHeader   blockKind = 1 // Header as JSON; the first block
	blockRecords  blockKind = 2 // compressed records of package command
	blockManifest blockKind = 3 // Manifest as JSON; the last block
	blockFailure  blockKind = 4 // why the backup ended early, as text; the last block
)

const (
	headBytes = 1 + 4 + 4
	maxBlock  = 64 << 20
	// BlockBytes is about how many bytes of records a block has before it is compressed. Only a long value needs more.
	BlockBytes = 512 << 10
)

// Errors of a Reader. Their texts say what to do.
var (
	ErrEmpty   = errors.New("the file is empty: the backup did not start; take another one")
	ErrForeign = errors.New("this is not a backup of ringkv")
	ErrCut     = errors.New("the backup is incomplete: it was interrupted, or the copy of the file was; copy it again or use another backup")
	ErrFailed  = errors.New("the cluster ended the backup early: take another one")
	ErrDamaged = errors.New("the backup is damaged: copy the file again, or use another backup")
	ErrChanges = errors.New(`this file has only the changes since a backup: restore its archive with "ringkv restore TARGET --at TIME"`)
)

// NewerError is returned for a backup of a format that this build does not know.
type NewerError struct{ Version int }

func (e *NewerError) Error() string {
	return fmt.Sprintf("the backup has format %d, and this build reads up to %d: use a newer build of ringkv", e.Version, changesVersion)
}

// Header says what a backup will contain.
type Header struct {
	Format  int       `json:"format"`
	ID      uint64    `json:"id"` // random, not 0
	Cluster string    `json:"cluster_id"`
	Created time.Time `json:"created"`
	Prefix  []byte    `json:"prefix_b64,omitempty"` // only keys with this prefix
	Keys    uint64    `json:"keys"`                 // about
	Bytes   uint64    `json:"bytes"`                // about, of keys and values

	// Level is the feature level that a cluster needs for the content: see HeaderLevel. It is absent below level 12.
	Level uint32 `json:"level,omitempty"`

	// Position and Number are absent with a Prefix, in salvaged backups, and below feature level 9.
	Position []byte `json:"position_b64,omitempty"` // ParsePosition decodes it
	Number   uint64 `json:"number,omitempty"`       // of Position
	Lineages []byte `json:"lineages_b64,omitempty"` // of Position; absent below feature level 18

	// Suspension is the ID of the cluster's suspension, if all partitions had logged it. Then the file lacks no acknowledged write.
	Suspension string `json:"suspension,omitempty"`
	// Successor is the ID of the cluster that a switchover has chosen in that suspension, if there is one.
	Successor string `json:"successor,omitempty"`

	// Indexes are the definitions of the cluster's indexes, ordered by name. nil means that they are unknown, as with a Prefix and below
	// feature level 17. An empty slice means that there are none.
	Indexes []fieldindex.Definition `json:"indexes,omitzero"`

	// KeepTTL says that the sender of the backup has chosen its TTLs, so a restore does not shorten them. No stored file has it.
	KeepTTL bool `json:"keep_ttl,omitempty"`

	// Only in changes:
	After uint64   `json:"after,omitempty"` // the number of the position since which they are
	Whole []uint32 `json:"whole,omitempty"` // partitions of which the file has all keys and idempotency keys, in ascending order
}

// Manifest ends a complete backup.
type Manifest struct {
	Keys           uint64  `json:"keys"`
	Bytes          uint64  `json:"bytes"` // of keys and values
	Responses      uint64  `json:"idempotency_keys"`
	Tokens         []Token `json:"tokens,omitempty"`
	HighestVersion uint64  `json:"highest_version"` // of a key, and of a fencing token
	SHA256         string  `json:"sha256"`          // of everything before the manifest

	// Only in changes: what a backup of the same moment would have as Keys and Bytes.
	ClusterKeys  uint64 `json:"cluster_keys,omitempty"`
	ClusterBytes uint64 `json:"cluster_bytes,omitempty"`
}

// Token is an access token: the hash of the token itself, and its rights as the cluster stores them.
type Token struct {
	Hash   string          `json:"hash"`
	Rights json.RawMessage `json:"rights"`
	TTL    int64           `json:"ttl_ms,omitempty"` // left; 0 if it does not expire
}

// Records is a compressed block of records.
type Records struct {
	Keys, Bytes, Responses uint64
	Compressed             []byte
}

// Compressor compresses records. It is safe for concurrent use, one call at a time. Its memory is worth keeping for a whole backup.
type Compressor struct{ enc *zstd.Encoder }

// NewCompressor returns a Compressor. It needs no Close.
func NewCompressor() (*Compressor, error) {
	enc, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(zstd.SpeedFastest), zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(BlockBytes))
	return &Compressor{enc}, err
}

// Compress compresses the records of a block.
func (c *Compressor) Compress(records []byte) []byte { return c.enc.EncodeAll(records, nil) }

// Writer writes a backup.
type Writer struct {
	w        io.Writer
	sum      hash.Hash
	manifest Manifest
}

// NewWriter writes the header of a backup.
func NewWriter(w io.Writer, h Header) (*Writer, error) {
	h.Format = Version
	return newWriter(w, &h)
}

// NewChangesWriter writes the header of a file of changes. Its Writer is closed by CloseChanges.
func NewChangesWriter(w io.Writer, h Header) (*Writer, error) {
	h.Format = changesVersion
	return newWriter(w, &h)
}

func newWriter(w io.Writer, h *Header) (*Writer, error) {
	sum := sha256.New()
	b := &Writer{w: io.MultiWriter(w, sum), sum: sum}
	if _, err := io.WriteString(b.w, magic); err != nil {
		return nil, err
	}
	return b, b.json(blockHeader, h)
}

// Write writes a block of records.
func (w *Writer) Write(r *Records) error {
	w.manifest.Keys += r.Keys
	w.manifest.Bytes += r.Bytes
	w.manifest.Responses += r.Responses
	return w.block(blockRecords, r.Compressed)
}

// Fail says why the backup ends early, if the reader still takes it.
func (w *Writer) Fail(reason error) { _ = w.block(blockFailure, []byte(reason.Error())) }

// Close writes the manifest. It counts the records itself.
func (w *Writer) Close(highestVersion uint64, tokens []Token) error {
	w.manifest.HighestVersion, w.manifest.Tokens = highestVersion, tokens
	w.manifest.SHA256 = hex.EncodeToString(w.sum.Sum(nil))
	return w.json(blockManifest, &w.manifest)
}

// CloseChanges is Close for a file of changes. keys and bytes are those of the whole cluster.
func (w *Writer) CloseChanges(highestVersion uint64, tokens []Token, keys, bytes uint64) error {
	w.manifest.ClusterKeys, w.manifest.ClusterBytes = keys, bytes
	return w.Close(highestVersion, tokens)
}

func (w *Writer) json(kind blockKind, v any) error {
	b, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return w.block(kind, b)
}

func (w *Writer) block(kind blockKind, payload []byte) error {
	head := binary.BigEndian.AppendUint32(append(make([]byte, 0, headBytes), byte(kind)), uint32(len(payload)))
	head = binary.BigEndian.AppendUint32(head, codec.UpdateChecksum(codec.Checksum(head), payload))
	if _, err := w.w.Write(head); err != nil {
		return err
	}
	_, err := w.w.Write(payload)
	return err
}

// Reader reads a backup.
type Reader struct {
	r        io.Reader
	sum      hash.Hash
	zstd     *zstd.Decoder
	buf, out []byte
	Header   Header
	Manifest *Manifest // set at the end
}

// NewReader reads the header of a backup. For a file of changes it returns ErrChanges.
func NewReader(r io.Reader) (*Reader, error) {
	b, err := NewArchiveReader(r)
	if err == nil && b.Header.Format == changesVersion {
		b.Close()
		return nil, ErrChanges
	}
	return b, err
}

// NewArchiveReader reads the header of a backup or of a file of changes. Header.Format tells which.
func NewArchiveReader(r io.Reader) (*Reader, error) {
	start := make([]byte, len(magic))
	switch n, err := io.ReadFull(r, start); {
	case n == 0 && errors.Is(err, io.EOF):
		return nil, ErrEmpty
	case string(start[:n]) == ageMagic:
		return nil, fmt.Errorf(`%w, or an encrypted one: decrypt it with "age -d", or name its archive with --key-file`, ErrForeign)
	case string(start[:n]) != magic[:n]:
		return nil, ErrForeign
	case err != nil:
		return nil, cut(err)
	}
	dec, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderMaxMemory(maxBlock))
	if err != nil {
		return nil, err
	}
	b := &Reader{r: r, sum: sha256.New(), zstd: dec}
	b.sum.Write(start)
	kind, payload, err := b.block()
	if err == nil && (kind != blockHeader || json.Unmarshal(payload, &b.Header) != nil || b.Header.ID == 0) {
		err = ErrDamaged
	}
	if err == nil && b.Header.Format > changesVersion {
		err = &NewerError{b.Header.Format}
	}
	if err != nil {
		b.Close()
		return nil, err
	}
	return b, nil
}

// Close releases memory.
func (r *Reader) Close() { r.zstd.Close() }

// Next returns the next records, valid until the next call. At the end of a complete backup it sets Manifest and returns io.EOF.
func (r *Reader) Next() ([]byte, error) {
	before := hex.EncodeToString(r.sum.Sum(nil))
	kind, payload, err := r.block()
	switch {
	case err != nil:
		return nil, err
	case kind == blockRecords:
		if r.out, err = r.zstd.DecodeAll(payload, r.out[:0]); err != nil {
			return nil, fmt.Errorf("%w (%w)", ErrDamaged, err)
		}
		return r.out, nil
	case kind == blockFailure:
		return nil, fmt.Errorf("%w (%s)", ErrFailed, payload)
	case kind != blockManifest:
		return nil, ErrDamaged
	}
	m := new(Manifest)
	if json.Unmarshal(payload, m) != nil || m.SHA256 != before {
		return nil, ErrDamaged
	}
	if n, err := io.ReadFull(r.r, make([]byte, 1)); n > 0 || !errors.Is(err, io.EOF) {
		return nil, fmt.Errorf("%w (it goes on after its end)", ErrDamaged)
	}
	r.Manifest = m
	return nil, io.EOF
}

func (r *Reader) block() (blockKind, []byte, error) {
	var head [headBytes]byte
	if _, err := io.ReadFull(r.r, head[:]); err != nil {
		return 0, nil, cut(err)
	}
	n := binary.BigEndian.Uint32(head[1:])
	if n > maxBlock {
		return 0, nil, ErrDamaged
	}
	r.buf = codec.Resize(r.buf, int(n))
	if _, err := io.ReadFull(r.r, r.buf); err != nil {
		return 0, nil, cut(err)
	}
	if codec.UpdateChecksum(codec.Checksum(head[:5]), r.buf) != binary.BigEndian.Uint32(head[5:]) {
		return 0, nil, ErrDamaged
	}
	r.sum.Write(head[:])
	r.sum.Write(r.buf)
	return blockKind(head[0]), r.buf, nil
}

func cut(err error) error {
	if errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF) {
		return ErrCut
	}
	return err
}

// Verify reads a whole backup, and returns what it says of itself. It calls progress with the length of each block of records.
func Verify(r io.Reader, progress func(h *Header, bytes int)) (Header, Manifest, error) {
	b, err := NewReader(r)
	if err != nil {
		return Header{}, Manifest{}, err
	}
	defer b.Close()
	for {
		records, err := b.Next()
		switch {
		case errors.Is(err, io.EOF):
			return b.Header, *b.Manifest, nil
		case err != nil:
			return b.Header, Manifest{}, err
		}
		progress(&b.Header, len(records))
	}
}
