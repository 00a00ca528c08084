// Package archivetest writes the files of an archive without a cluster, so that a test decides their numbers, times and keys. The cluster
// that they describe has one partition.
//
// Only tests import this package.
package archivetest

import (
	"bytes"
	"crypto/sha256"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"filippo.io/age"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/storage/command"
)

// Writer adds files to an archive in a directory. Its methods fail the test on an error.
type Writer struct {
	Dir     string
	KeyFile string    // "" if the archive is not encrypted
	Number  uint64    // of the cluster; each write adds 1
	Time    time.Time // of the last file; each file adds 2 s

	t         testing.TB
	cluster   string
	recipient age.Recipient
	zstd      *backupfile.Compressor
	keys      map[string]*command.RestoredItem
	bytes     uint64   // of keys and values
	changed   []string // since the last file of changes
	after     uint64   // the number of that file
	files     uint64
}

// New writes archive.json. The first file has the time 2030-01-31T00:00:00Z.
func New(t testing.TB, dir, cluster string, encrypted bool) *Writer {
	started := time.Date(2030, 1, 31, 0, 0, 0, 0, time.UTC)
	w := &Writer{Dir: dir, Time: started.Add(-2 * time.Second), t: t, cluster: cluster, keys: map[string]*command.RestoredItem{}}
	var err error
	w.zstd, err = backupfile.NewCompressor()
	w.must(err)
	fingerprint := ""
	if encrypted {
		id, err := age.GenerateHybridIdentity()
		w.must(err)
		w.recipient, w.KeyFile = id.Recipient(), filepath.Join(t.TempDir(), "key")
		w.must(os.WriteFile(w.KeyFile, []byte(id.String()), 0o600))
		fingerprint = fmt.Sprintf("%x", sha256.Sum256([]byte(id.Recipient().String())))
	}
	w.Store("archive.json", fmt.Appendf(nil, `{"format":1,"cluster_id":%q,"started":%q,"key":%q}`, cluster, started.Format(time.RFC3339), fingerprint))
	return w
}

func (w *Writer) must(err error) {
	if err != nil {
		w.t.Fatal(err)
	}
}

// Store writes a file as it is. The file gets its name only when it is complete.
func (w *Writer) Store(name string, content []byte) {
	path, partial := filepath.Join(w.Dir, name), filepath.Join(w.Dir, ".incomplete-test")
	w.must(os.MkdirAll(filepath.Dir(path), 0o700))
	w.must(os.WriteFile(partial, content, 0o600))
	w.must(os.Rename(partial, path))
}

// Remove deletes a file, and returns its content.
func (w *Writer) Remove(name string) []byte {
	content, err := os.ReadFile(filepath.Join(w.Dir, name))
	w.must(err)
	w.must(os.Remove(filepath.Join(w.Dir, name)))
	return content
}

// Put writes a key. Its version is the new Number.
func (w *Writer) Put(key, value string) {
	w.Delete(key)
	w.keys[key] = &command.RestoredItem{Key: []byte(key), Value: []byte(value), Version: command.Version(w.Number)}
	w.bytes += uint64(len(key) + len(value))
}

// Delete deletes a key.
func (w *Writer) Delete(key string) {
	if old := w.keys[key]; old != nil {
		w.bytes -= uint64(len(key) + len(old.Value))
	}
	delete(w.keys, key)
	w.changed = append(w.changed, key)
	w.Number++
}

// Full stores a full backup, and returns its name. The next file of changes begins there, so unstored changes leave a gap.
func (w *Writer) Full() string {
	return w.file("0", "backup", slices.Sorted(maps.Keys(w.keys)), backupfile.Header{})
}

// Changes stores the writes since the last file, and returns the file's name.
func (w *Writer) Changes() string {
	return w.file(fmt.Sprintf("%012d", w.after), "changes", w.changed, backupfile.Header{After: w.after})
}

func (w *Writer) file(after, kind string, keys []string, h backupfile.Header) string {
	w.files++
	w.Time = w.Time.Add(2 * time.Second)
	at := backupfile.Position{Cluster: w.cluster, Partitions: []backupfile.PartitionPosition{{Applied: w.Number}}}
	h.ID, h.Cluster, h.Created, h.Position, h.Number = w.files, w.cluster, w.Time, at.Append(nil), w.Number
	var content bytes.Buffer
	begin := backupfile.NewChangesWriter
	if kind == "backup" {
		begin = backupfile.NewWriter
	}
	out, err := begin(&content, h)
	w.must(err)
	for block := range slices.Chunk(keys, 1000) {
		w.must(out.Write(w.block(block)))
	}
	if kind == "backup" {
		w.must(out.Close(w.Number, nil))
	} else {
		w.must(out.CloseChanges(w.Number, nil, uint64(len(w.keys)), w.bytes))
	}
	name := fmt.Sprintf("%s/%012d-%s-%s.%s", w.Time.Format(time.DateOnly), w.Number, after, w.Time.Format("20060102T150405.000Z"), kind)
	w.Store(name, w.Encrypt(content.Bytes()))
	w.changed, w.after = nil, w.Number
	return name
}

func (w *Writer) block(keys []string) *backupfile.Records {
	var block backupfile.Records
	var records []byte
	for _, key := range keys {
		it := w.keys[key]
		if it == nil {
			records = command.AppendDeletedKey(records, []byte(key))
			continue
		}
		records = command.AppendRestoredItem(records, it)
		block.Keys++
		block.Bytes += uint64(len(it.Key) + len(it.Value))
	}
	block.Compressed = w.zstd.Compress(records)
	return &block
}

// Encrypt returns content as the archive stores it.
func (w *Writer) Encrypt(content []byte) []byte {
	if w.recipient == nil {
		return content
	}
	encrypted, err := age.EncryptReader(bytes.NewReader(content), w.recipient)
	w.must(err)
	content, err = io.ReadAll(encrypted)
	w.must(err)
	return content
}
