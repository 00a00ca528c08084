package storage

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/change"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// Get returns the item of a key, or ErrNotFound if the key is absent or has expired. The item owns its memory.
func Get(r engine.Reader, id ring.PartitionID, key []byte) (Item, error) {
	return GetIf(r, id, key, func(int64) error { return nil })
}

// GetIf is Get that calls admit with the length of the value before it allocates that. An error of admit ends it.
func GetIf(r engine.Reader, id ring.PartitionID, key []byte, admit func(bytes int64) error) (Item, error) {
	s := liveReader{r: r, id: id}
	rec, err := s.get(key)
	if err != nil {
		return Item{}, err
	}
	if !rec.Exists() {
		return Item{}, engine.ErrNotFound
	}
	if err := admit(int64(min(rec.Length, command.MaxValueBytes))); err != nil { // a longer one is damage, which newItem reports
		return Item{}, err
	}
	return newItem(&rec, r, id, key, false)
}

// ScanOptions are the options of Scan.
type ScanOptions struct {
	Start    []byte // first key, inclusive
	End      []byte // exclusive; nil means no bound
	Limit    int    // maximum number of items; 0 means no limit
	MaxBytes int    // stop after the item that reaches this many bytes of keys and values; 0 means no limit
	KeysOnly bool   // leave Item.Value nil
	// Reverse scans from End to Start, and so selects the last items of the range. They still come in the order of their keys.
	Reverse bool
	// OmitLarge leaves out values that are stored in chunks (about 32 KiB and more), because reading them costs much more than
	// finding them. They do not count for MaxBytes.
	OmitLarge bool
	// Folders has the scan return only the first key that it finds in each folder, without its value, and seek past the others.
	Folders Folders
	// Definitions has the scan return only the keys of keyformat.IsDefinitionKey. The others count for MaxBytes. It excludes Reverse and Folders.
	Definitions bool
	// Unsure are sorted keys that must not stand for their folder, since they may be deleted already. The scan leaves them out if they
	// are in a folder.
	Unsure [][]byte
	// Filter, if it is set, is called with the value of each key. The scan returns only those that pass, and marks the misfits among them.
	// It stops after MaxExamined keys. A long value counts as several.
	Filter      func(value []byte, contentType string) (passes, misfit bool)
	MaxExamined int
	// Admit, if it is set, is called with the length of each item's key, value and content type. Its error ends the scan.
	Admit func(bytes int) error
	// OnExpired, if it is set, is called once if the scan steps over many expired keys. A purge would spare later scans that.
	OnExpired func()
}

const (
	maxStale  = 1024 // expired keys that one Scan skips before it stops
	manyStale = 256  // the same before it calls OnExpired
)

// Scan returns the items of a range in the order of their keys; they own their memory. next is the key to continue from, nil if
// the range is complete. It is the next Start, or End with Reverse. After many expired keys Scan may stop with few items or none.
func Scan(r engine.View, id ring.PartitionID, o ScanOptions) (items []Item, next []byte, err error) {
	s := scan{liveReader: liveReader{r: r, id: id}, o: &o}
	if err := s.run(r, id, s.visit); err != nil {
		return nil, nil, err
	}
	if o.Reverse {
		slices.Reverse(s.items)
	}
	return slices.Clip(s.items), s.next, nil
}

// scan is a running Scan.
type scan struct {
	liveReader
	o        *ScanOptions
	items    []Item
	count    int // of the items that were found
	size     int // of keys and values
	stale    int
	examined int // by the filter
	next     []byte
	seek     []byte // the key behind a folder, if the engine's scan has stopped to skip that

	fieldBytes int // by which the key of the next item will grow: see ScanFieldIndex
}

// itemRange returns the engine keys of a range of items. A nil end means no bound.
func itemRange(id ring.PartitionID, start, end []byte) engine.KeyRange {
	if end == nil {
		return engine.KeyRange{Start: layout.AppendItemKey(nil, id, start), End: layout.AppendPrefix(nil, id, layout.BucketItem+1)}
	}
	return engine.KeyRange{Start: layout.AppendItemKey(nil, id, start), End: layout.AppendItemKey(nil, id, end)}
}

// run scans the range in a partition or in the key index, and begins again behind each folder.
func (s *scan) run(v engine.View, id ring.PartitionID, visit func(k, value []byte) (bool, error)) (err error) {
	r := itemRange(id, s.o.Start, s.o.End)
	start, end := r.Start, r.End
	for {
		if s.seek = nil; s.o.Reverse {
			err = v.ScanReverse(start, end, visit)
		} else {
			err = v.Scan(start, end, false, visit)
		}
		if err != nil || s.seek == nil {
			return err
		}
		if s.o.Reverse {
			end = layout.AppendItemKey(nil, id, s.seek)
		} else {
			start = layout.AppendItemKey(nil, id, s.seek)
		}
		if bytes.Compare(start, end) >= 0 {
			return nil
		}
	}
}

func (s *scan) full() bool {
	if s.o.Filter != nil && s.examined >= s.o.MaxExamined {
		return true
	}
	return s.o.Limit > 0 && s.count >= s.o.Limit || s.o.MaxBytes > 0 && s.size >= s.o.MaxBytes || s.stale >= maxStale
}

// stopAt notes the first key that the scan does not read.
func (s *scan) stopAt(key []byte) {
	if s.next = slices.Clone(key); s.o.Reverse {
		s.next = append(s.next, 0) // the first key after it
	}
}

// usualItems is about what one partition has of a long page.
const usualItems = 24

func (s *scan) add(it Item) error {
	size := s.fieldBytes + len(it.Key) + len(it.Value)
	if len(s.items) == 1 { // most scans that find two items find many
		s.items = slices.Grow(s.items, min(s.o.Limit, usualItems))
	}
	s.items, s.count, s.size = append(s.items, it), s.count+1, s.size+size
	if s.o.Admit == nil {
		return nil
	}
	return s.o.Admit(size + len(it.ContentType))
}

func (s *scan) visit(k, value []byte) (bool, error) {
	key := k[layout.PrefixBytes:]
	if s.full() {
		s.stopAt(key)
		return false, nil
	}
	if s.o.Definitions && !keyformat.IsDefinitionKey(key) {
		s.size += len(key) + len(value)
		return true, nil
	}
	rec, err := layout.DecodeItem(value)
	if err != nil {
		return false, err
	}
	expired, err := s.expired(key, &rec)
	if expired || err != nil {
		if s.stale++; s.stale == manyStale && s.o.OnExpired != nil {
			s.o.OnExpired()
		}
		return true, err
	}
	if folder := s.o.Folders.Of(key); folder != nil {
		return s.visitFolder(folder, key, &rec)
	}
	if s.o.Filter != nil {
		if matches, err := s.examine(key, &rec); !matches {
			return true, err
		}
	}
	omit := s.o.OmitLarge && rec.Chunked && !s.o.KeysOnly && rec.Length <= command.MaxValueBytes
	it, err := newItem(&rec, s.r, s.id, key, s.o.KeysOnly || omit)
	if omit {
		it.Omitted = int(rec.Length)
	}
	return true, cmp.Or(err, s.add(it))
}

// examine reports whether an item passes the filter, and is no misfit. It adds a misfit itself, without its value.
func (s *scan) examine(key []byte, rec *layout.Item) (matches bool, _ error) {
	const bytesPerKey = 1 << 10
	value, err := peekValue(rec, s.r, s.id, key)
	if err != nil {
		return false, err
	}
	s.examined += 1 + len(value)/bytesPerKey
	passes, misfit := s.o.Filter(value, string(rec.ContentType))
	if misfit {
		return false, s.add(Item{Key: slices.Clone(key), Misfit: true})
	}
	return passes, nil
}

// visitFolder adds a key that stands for its folder, and stops the engine's scan.
func (s *scan) visitFolder(folder, key []byte, rec *layout.Item) (bool, error) {
	if _, unsure := slices.BinarySearchFunc(s.o.Unsure, key, bytes.Compare); unsure {
		return true, nil
	}
	it, err := newItem(rec, s.r, s.id, key, true)
	s.seek = PastFolder(folder, s.o.Reverse)
	return false, cmp.Or(err, s.add(it))
}

// Item is a key with its value and version.
type Item struct {
	Key         []byte
	Value       []byte // nil if only keys were requested, or if Omitted is set
	Omitted     int    // length of a value that OmitLarge left out
	Size        int    // length of the value if only keys were requested, -1 if it is not known
	ContentType string
	Version     command.Version
	ExpiresAt   command.Millis // on the partition clock; 0 means never
	Misfit      bool           // a field that ScanOptions.Filter uses does not fit its type; only Key is valid
}

// ReadChangeValue sets the value of a put that was too long to be recorded, if r still has that version.
func ReadChangeValue(r engine.Reader, id ring.PartitionID, c *change.Change) error {
	if c.Kind != change.Put || c.Value != nil {
		return nil
	}
	rec, err := lookup(r, id, c.Key)
	if err == nil && rec.Exists() && rec.Version == c.Version {
		c.Value, err = rec.Value(r, id, c.Key)
	}
	return err
}

// newItem returns the item of a key. It owns its memory.
func newItem(r *layout.Item, from engine.Reader, id ring.PartitionID, key []byte, keysOnly bool) (Item, error) {
	it := Item{
		Key:         slices.Clone(key),
		ContentType: string(r.ContentType),
		Version:     r.Version,
		ExpiresAt:   r.ExpiresAt,
	}
	if keysOnly {
		it.Size = int(r.Length)
		return it, nil
	}
	var err error
	it.Value, err = r.Value(from, id, key)
	return it, err
}
