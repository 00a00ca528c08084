package backupfile_test

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/storage/command"
)

func TestAging(t *testing.T) {
	now := time.Date(2030, 1, 31, 0, 0, 0, 0, time.UTC)
	const minute = 60_000
	for name, c := range map[string]struct {
		header    backupfile.Header
		ttl, want command.Millis
		expires   bool
	}{
		"no TTL":                  {header: backupfile.Header{Created: now.Add(-time.Hour)}},
		"a part is left":          {header: backupfile.Header{Created: now.Add(-20 * time.Second)}, ttl: minute, want: 40_000},
		"a millisecond is left":   {header: backupfile.Header{Created: now.Add(time.Millisecond - time.Minute)}, ttl: minute, want: 1},
		"nothing is left":         {header: backupfile.Header{Created: now.Add(-time.Minute)}, ttl: minute, expires: true},
		"years old":               {header: backupfile.Header{Created: now.AddDate(-9, 0, 0)}, ttl: minute, expires: true},
		"the sender has chosen":   {header: backupfile.Header{Created: now.Add(-time.Hour), KeepTTL: true}, ttl: minute, want: minute},
		"no time":                 {ttl: minute, want: minute},
		"a clock that is not set": {header: backupfile.Header{Created: time.Unix(90, 0)}, ttl: minute, want: minute},
		"a time in the future":    {header: backupfile.Header{Created: now.Add(time.Hour)}, ttl: minute, want: minute},
	} {
		aging := backupfile.NewAging(&c.header, func() time.Time { return now })
		it := command.RestoredItem{Key: []byte("k"), TTL: c.ttl}
		stays := aging.Shorten(&it)
		if expired, _ := aging.Expired(); stays == c.expires || c.expires != (expired == 1) || stays && it.TTL != c.want {
			t.Errorf("%s: stays %t with TTL %d, %d expired", name, stays, it.TTL, expired)
		}
	}
}

// withKeys returns a backup with one block for each key. Each has a TTL of 100 ms.
func withKeys(t *testing.T, keys ...string) []byte {
	t.Helper()
	var out bytes.Buffer
	w, err := backupfile.NewWriter(&out, backupfile.Header{ID: 7})
	zstd, zstdErr := backupfile.NewCompressor()
	if err := errors.Join(err, zstdErr); err != nil {
		t.Fatal(err)
	}
	for _, key := range keys {
		records := command.AppendRestoredItem(nil, &command.RestoredItem{Key: []byte(key), Version: 1, TTL: 100})
		err = errors.Join(err, w.Write(&backupfile.Records{Keys: 1, Bytes: uint64(len(key)), Compressed: zstd.Compress(records)}))
	}
	if err := errors.Join(err, w.Close(99, []backupfile.Token{{Hash: "aa", Rights: []byte(`{}`)}})); err != nil {
		t.Fatal(err)
	}
	return out.Bytes()
}

func halveOrDrop(it *command.RestoredItem) bool {
	if string(it.Key) == "halved" {
		it.TTL /= 2
	}
	return string(it.Key) != "dropped"
}

func TestEditTTLs(t *testing.T) {
	r, err := backupfile.NewReader(backupfile.EditTTLs(bytes.NewReader(withKeys(t, "same", "dropped", "halved")), halveOrDrop))
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	var got []string
	for err == nil {
		var records []byte
		if records, err = r.Next(); err == nil {
			err = command.VisitRestored(records, func(rec *command.RestoredRecord) error {
				got = append(got, fmt.Sprintf("%s %d", rec.Item.Key, rec.Item.TTL))
				return nil
			})
		}
	}
	if !errors.Is(err, io.EOF) || !slices.Equal(got, []string{"same 100", "halved 50"}) {
		t.Fatalf("the copy has %q: %v", got, err)
	}
	if h, m := r.Header, r.Manifest; !h.KeepTTL || h.ID != 7 || m.Keys != 2 || m.Bytes != 10 || m.HighestVersion != 99 || len(m.Tokens) != 1 {
		t.Errorf("header %+v, manifest %+v", h, m)
	}
}

// A copy gets new checksums, which must not make a bad backup good.
func TestEditTTLsKeepsEveryFault(t *testing.T) {
	good := withKeys(t, "same", "halved")
	faulty := [][]byte{append(slices.Clone(good), 0)}
	for i := 0; i < len(good); i += 5 {
		flipped := slices.Clone(good)
		flipped[i] ^= 1
		faulty = append(faulty, good[:i], flipped)
	}
	verify := func(r io.Reader) error {
		_, _, err := backupfile.Verify(r, func(*backupfile.Header, int) {})
		return err
	}
	for i, file := range faulty {
		want, got := verify(bytes.NewReader(file)), verify(backupfile.EditTTLs(bytes.NewReader(file), halveOrDrop))
		if got == nil || errors.Is(got, backupfile.ErrCut) != errors.Is(want, backupfile.ErrCut) {
			t.Errorf("file %d: the copy has the error %v, and the backup %v", i, got, want)
		}
	}
}
