package backupfile_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"io"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/test/rot"
)

func sample(t *testing.T) []byte {
	t.Helper()
	var out bytes.Buffer
	w, err := backupfile.NewWriter(&out, backupfile.Header{ID: 7, Cluster: "c", Keys: 2})
	if err != nil {
		t.Fatal(err)
	}
	for _, s := range []string{"first records", "second records"} {
		c, err := backupfile.NewCompressor()
		if err == nil {
			err = w.Write(&backupfile.Records{Keys: 1, Bytes: 5, Compressed: c.Compress([]byte(s))})
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	if err := w.Close(99, []backupfile.Token{{Hash: "aa", Rights: []byte(`{}`)}}); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func verify(r io.Reader) (backupfile.Header, backupfile.Manifest, error) {
	return backupfile.Verify(r, func(*backupfile.Header, int) {})
}

// Later releases must read these bytes, and tell a cluster without indexes from one whose indexes are unknown.
func TestIndexesInTheHeader(t *testing.T) {
	due := fieldindex.Definition{Name: "due", Prefix: []byte("orders/"), Fields: []fieldindex.Field{{Pointer: "/due", Type: fieldindex.Time}}}
	for want, indexes := range map[string][]fieldindex.Definition{
		`"bytes":0}`:              nil,
		`"bytes":0,"indexes":[]}`: {},
		`"bytes":0,"indexes":[{"name":"due","prefix_b64":"b3JkZXJzLw==","fields":[{"field":"/due","type":"time"}]}]}`: {due},
	} {
		var file bytes.Buffer
		w, err := backupfile.NewWriter(&file, backupfile.Header{ID: 7, Indexes: indexes})
		if err != nil || !strings.HasSuffix(file.String(), want) {
			t.Fatalf("got %q, %v; want it to end with %s", &file, err, want)
		}
		if err := w.Close(0, nil); err != nil {
			t.Fatal(err)
		}
		if h, _, err := verify(&file); err != nil || h.Format != 1 || !reflect.DeepEqual(h.Indexes, indexes) {
			t.Errorf("got %+v, %v; want %#v", h, err, indexes)
		}
	}
}

func TestRoundTrip(t *testing.T) {
	r, err := backupfile.NewReader(bytes.NewReader(sample(t)))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var got []string
	for {
		b, err := r.Next()
		if errors.Is(err, io.EOF) {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, string(b))
	}
	if strings.Join(got, ",") != "first records,second records" || r.Manifest.Keys != 2 || r.Manifest.HighestVersion != 99 || len(r.Manifest.Tokens) != 1 {
		t.Errorf("got %q and %+v", got, r.Manifest)
	}
}

func TestRefuses(t *testing.T) {
	whole := sample(t)
	changedFormat := bytes.Replace(whole, []byte(`"format":1`), []byte(`"format":2`), 1)
	for end := range whole {
		want := backupfile.ErrCut
		if end == 0 {
			want = backupfile.ErrEmpty
		}
		if _, _, err := verify(bytes.NewReader(whole[:end])); !errors.Is(err, want) {
			t.Fatalf("cut after %d bytes: %v", end, err)
		}
	}
	for at := range whole {
		for _, kind := range rot.Kinds() {
			changed := bytes.Clone(whole)
			kind.Apply(changed, at)
			if _, _, err := verify(bytes.NewReader(changed)); err == nil {
				t.Fatalf("a damaged %s at byte %d: accepted", kind, at)
			}
		}
	}
	if _, _, err := verify(bytes.NewReader(append(bytes.Clone(whole), 0))); !errors.Is(err, backupfile.ErrDamaged) {
		t.Errorf("with a byte behind it: %v", err)
	}
	if _, _, err := verify(strings.NewReader("key,value\n")); !errors.Is(err, backupfile.ErrForeign) {
		t.Errorf("a CSV file: %v", err)
	}
	if _, _, err := verify(strings.NewReader("age-encryption.org/v1\n")); !errors.Is(err, backupfile.ErrForeign) || !strings.Contains(err.Error(), "age -d") {
		t.Errorf("an encrypted file: %v", err)
	}
	if _, _, err := verify(bytes.NewReader(changedFormat)); !errors.Is(err, backupfile.ErrDamaged) {
		t.Errorf("a changed format without its checksum: %v", err)
	}
	if _, _, err := verify(bytes.NewReader(newerBackup())); err == nil || !strings.Contains(err.Error(), "use a newer build") {
		t.Errorf("a backup of a newer format: %v", err)
	}
}

func TestChangesAreNoBackup(t *testing.T) {
	var file bytes.Buffer
	w, err := backupfile.NewChangesWriter(&file, backupfile.Header{ID: 7, Number: 9, After: 4, Whole: []uint32{3}})
	if err := errors.Join(err, w.CloseChanges(99, nil, 5, 50)); err != nil {
		t.Fatal(err)
	}
	if _, _, err := verify(bytes.NewReader(file.Bytes())); !errors.Is(err, backupfile.ErrChanges) {
		t.Errorf("read as a backup: %v", err)
	}
	r, err := backupfile.NewArchiveReader(&file)
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if _, err := r.Next(); !errors.Is(err, io.EOF) || r.Header.After != 4 || len(r.Header.Whole) != 1 || r.Manifest.ClusterBytes != 50 {
		t.Errorf("got %+v and %+v, %v", r.Header, r.Manifest, err)
	}
}

// newerBackup returns the start of a backup of the next format: its name, and the block of its header.
func newerBackup() []byte {
	header := []byte(`{"format":3,"id":7}`)
	block := binary.BigEndian.AppendUint32([]byte{1}, uint32(len(header)))
	block = binary.BigEndian.AppendUint32(block, codec.Checksum(append(bytes.Clone(block), header...)))
	return slices.Concat([]byte("ringkv backup\n"), block, header)
}
