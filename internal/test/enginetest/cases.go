package enginetest

import (
	"bytes"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"github.com/ringkv/ringkv/storage/engine"
)

func testEmpty(t *testing.T, f Fixture) {
	e := open(t, f)
	defer e.Close()
	v := e.View()
	defer v.Close()
	expectAbsent(t, v, "ab")
	expect(t, "contents", contents(t, v, []byte{0, 0}, nil), "")
}

func testReadYourWrites(t *testing.T, f Fixture) {
	e := open(t, f)
	defer e.Close()
	write(t, e, "ka", "1", "kb", "2", "kc", "3")
	b := e.Batch()
	defer b.Discard()
	check(t, "set", b.Set([]byte("kb"), []byte("two")))
	check(t, "set", b.Set([]byte("kbb"), []byte("new")))
	check(t, "delete", b.Delete([]byte("ka")))
	check(t, "delete absent", b.Delete([]byte("kz")))
	expect(t, "batch", contents(t, b, []byte("ka"), nil), "kb=two kbb=new kc=3")
	check(t, "set again", b.Set([]byte("ka"), []byte("back")))
	expectGet(t, b, "ka", "back")
	check(t, "commit", b.Commit())
	v := e.View()
	defer v.Close()
	expect(t, "committed", contents(t, v, []byte("ka"), nil), "ka=back kb=two kbb=new kc=3")
}

func testScan(t *testing.T, f Fixture) {
	e := open(t, f)
	defer e.Close()
	write(t, e, "b\x00", "0", "b\x00\x00", "1", "b\xff", "2", "b\xff\xff", "3", "c\x00", "4")
	v := e.View()
	defer v.Close()
	for _, c := range []struct {
		name       string
		start, end string
		want       string
	}{
		{"all", "\x00\x00", "", "b\x00=0 b\x00\x00=1 b\xff=2 b\xff\xff=3 c\x00=4"},
		{"start is inclusive", "b\xff", "", "b\xff=2 b\xff\xff=3 c\x00=4"},
		{"end is exclusive", "b\x00", "b\xff\xff", "b\x00=0 b\x00\x00=1 b\xff=2"},
		{"between keys", "b\x01", "c", "b\xff=2 b\xff\xff=3"},
		{"empty range", "b\x00\x00", "b\x00\x00", ""},
		{"beyond", "d\x00", "", ""},
	} {
		var end []byte
		if c.end != "" {
			end = []byte(c.end)
		}
		expect(t, c.name, contents(t, v, []byte(c.start), end), c.want)
	}
	stop := errors.New("stop")
	n := 0
	err := v.Scan([]byte("b\x00"), nil, true, func(_, value []byte) (bool, error) {
		if n++; value != nil {
			t.Fatalf("keysOnly gave a value")
		}
		if n == 2 {
			return true, stop
		}
		return true, nil
	})
	if !errors.Is(err, stop) || n != 2 {
		t.Fatalf("scan ended after %d keys with %v, want 2 and the callback's error", n, err)
	}
}

// testReverseScan compares reverse scans with scans, over bounds that are keys, lie between them or are absent.
func testReverseScan(t *testing.T, f Fixture) {
	e := open(t, f)
	defer e.Close()
	write(t, e, "aa", "1", "ab", "2", "ab\x00", "3", "b0", "4", "b1", "5", "\xff\xff\xff", "6")
	check(t, "sync", e.Sync())
	write(t, e, "ab", "new", "ac", "7", "zz", "8")
	b := e.Batch()
	check(t, "delete", b.Delete([]byte("b0")))
	check(t, "commit", b.Commit())
	v := e.View()
	defer v.Close()
	bounds := [][]byte{nil, []byte("aa"), []byte("ab"), []byte("ab\x00"), []byte("b"), []byte("b0"), []byte("b1"), []byte("zz"), []byte("\xff\xff\xff\xff")}
	for _, start := range bounds {
		for _, end := range bounds {
			for _, most := range []int{1, 3, 100} {
				var got, want []string
				check(t, "scan", v.Scan(start, end, false, func(k, value []byte) (bool, error) {
					want = append(want, string(k)+"="+string(value))
					return true, nil
				}))
				slices.Reverse(want)
				check(t, "reverse scan", v.ScanReverse(start, end, func(k, value []byte) (bool, error) {
					got = append(got, string(k)+"="+string(value))
					return len(got) < most, nil
				}))
				if want = want[:min(most, len(want))]; !slices.Equal(got, want) {
					t.Errorf("[%q, %q) up to %d: got %q, want %q", start, end, most, got, want)
				}
			}
		}
	}
}

func testNestedScan(t *testing.T, f Fixture) {
	e := open(t, f)
	defer e.Close()
	write(t, e, "aa", "1", "ab", "2", "ba", "3")
	b := e.Batch()
	defer b.Discard()
	var seen []byte
	err := b.Scan([]byte("aa"), nil, false, func(k, _ []byte) (bool, error) {
		seen = append(append(seen, k...), ' ')
		expectGet(t, b, "aa", "1")
		expect(t, "the inner scan", contents(t, b, []byte("aa"), []byte("b\x00")), "aa=1 ab=2")
		check(t, "set inside scan", b.Set(append([]byte("c"), k...), []byte("x")))
		return true, b.Delete([]byte("ba"))
	})
	check(t, "scan", err)
	expect(t, "the scan does not see the batch's later writes", string(seen), "aa ab ba ")
	expect(t, "after", contents(t, b, []byte("aa"), nil), "aa=1 ab=2 caa=x cab=x cba=x")
}

func testViewIsolation(t *testing.T, f Fixture) {
	e := open(t, f)
	defer e.Close()
	write(t, e, "ka", "1")
	before := e.View()
	defer before.Close()
	b := e.Batch()
	check(t, "set", b.Set([]byte("ka"), []byte("2")))
	check(t, "set", b.Set([]byte("kb"), []byte("2")))
	during := e.View()
	defer during.Close()
	check(t, "commit", b.Commit())
	after := e.View()
	defer after.Close()
	expect(t, "before", contents(t, before, []byte("ka"), nil), "ka=1")
	expect(t, "during", contents(t, during, []byte("ka"), nil), "ka=1")
	expect(t, "after", contents(t, after, []byte("ka"), nil), "ka=2 kb=2")
	expectGet(t, before, "ka", "1")
}

func testNoAliasing(t *testing.T, f Fixture) {
	e := open(t, f)
	defer e.Close()
	b := e.Batch()
	key, value := []byte("ka"), []byte("1")
	check(t, "set", b.Set(key, value))
	key[1], value[0] = 'b', '2'
	check(t, "set", b.Set(key, value))
	key[1] = 'c'
	check(t, "delete", b.Delete(key))
	key[1] = 'a'
	check(t, "commit", b.Commit())
	v := e.View()
	defer v.Close()
	expect(t, "contents", contents(t, v, []byte("ka"), nil), "ka=1 kb=2")
}

func testEmptyValues(t *testing.T, f Fixture) {
	e := open(t, f)
	b := e.Batch()
	check(t, "set nil", b.Set([]byte("ka"), nil))
	check(t, "set empty", b.Set([]byte("kb"), []byte{}))
	expectGet(t, b, "ka", "")
	check(t, "commit", b.Commit())
	for range 3 { // read from the memtable, from the log, from a table
		v := e.View()
		expectGet(t, v, "ka", "")
		expect(t, "contents", contents(t, v, []byte("ka"), nil), "ka= kb=")
		v.Close()
		check(t, "close", e.Close())
		e = open(t, f)
	}
	check(t, "close", e.Close())
}

func testLimits(t *testing.T, f Fixture) {
	e := open(t, f)
	defer e.Close()
	b := e.Batch()
	defer b.Discard()
	for _, c := range []struct {
		name       string
		key, value int
		want       error
	}{
		{"no key", 0, 1, engine.ErrBadKey},
		{"short key", engine.MinKeyBytes - 1, 1, engine.ErrBadKey},
		{"long key", engine.MaxKeyBytes + 1, 1, engine.ErrBadKey},
		{"long value", 2, engine.MaxValueBytes + 1, engine.ErrTooLarge},
		{"shortest key", engine.MinKeyBytes, 0, nil},
		{"longest key and value", engine.MaxKeyBytes, engine.MaxValueBytes, nil},
	} {
		size := b.Size()
		if err := b.Set(make([]byte, c.key), make([]byte, c.value)); !errors.Is(err, c.want) {
			t.Fatalf("%s: got %v, want %v", c.name, err, c.want)
		}
		want := size
		if c.want == nil {
			want += c.key + c.value + engine.WriteOverhead
		}
		if b.Size() != want {
			t.Fatalf("%s: size %d after %d, want %d", c.name, b.Size(), size, want)
		}
	}
	if err := b.Delete([]byte("x")); !errors.Is(err, engine.ErrBadKey) {
		t.Fatalf("delete of a short key: %v", err)
	}
	check(t, "commit", b.Commit())
}

// testLargestBatch commits a full batch with the longest values.
func testLargestBatch(t *testing.T, f Fixture) {
	fillBatch(t, f, engine.MaxValueBytes)
}

// testMostWrites commits a full batch with as many writes as possible.
func testMostWrites(t *testing.T, f Fixture) {
	fillBatch(t, f, 0)
}

func fillBatch(t *testing.T, f Fixture, valueBytes int) {
	e := open(t, f)
	b := e.Batch()
	defer b.Discard()
	value := bytes.Repeat([]byte("v"), valueBytes)
	key := func(n uint64) []byte { return binary.BigEndian.AppendUint64([]byte("k"), n) }
	n := uint64(0)
	for ; ; n++ {
		room := e.MaxBatchBytes() - b.Size() - len(key(n)) - engine.WriteOverhead
		if room < 0 {
			break
		}
		check(t, "set", b.Set(key(n), value[:min(room, len(value))]))
	}
	if err := b.Set(key(n), nil); !errors.Is(err, engine.ErrTooLarge) {
		t.Fatalf("set into a full batch: %v", err)
	}
	expectAbsent(t, b, string(key(n)))
	check(t, "commit", b.Commit())
	check(t, "close", e.Close())
	e = open(t, f)
	defer e.Close()
	v := e.View()
	defer v.Close()
	found := uint64(0)
	err := v.Scan([]byte("k\x00"), nil, true, func(k, _ []byte) (bool, error) {
		if !bytes.Equal(k, key(found)) {
			t.Fatalf("key %x where %x belongs", k, key(found))
		}
		found++
		return true, nil
	})
	check(t, "scan", err)
	if found != n {
		t.Fatalf("%d of %d keys", found, n)
	}
}

func testDiscard(t *testing.T, f Fixture) {
	e := open(t, f)
	defer e.Close()
	b := e.Batch()
	check(t, "set", b.Set([]byte("ka"), []byte("1")))
	b.Discard()
	b.Discard()
	write(t, e, "kb", "2")
	v := e.View()
	defer v.Close()
	expect(t, "contents", contents(t, v, []byte("ka"), nil), "kb=2")
}

func testEnded(t *testing.T, f Fixture) {
	e := open(t, f)
	b := e.Batch()
	check(t, "set", b.Set([]byte("ka"), []byte("1")))
	check(t, "commit", b.Commit())
	v := e.View()
	v.Close()
	for name, err := range map[string]error{
		"set":           b.Set([]byte("kb"), nil),
		"delete":        b.Delete([]byte("kb")),
		"second commit": b.Commit(),
		"get of a view": second(v.Get([]byte("ka"))),
		"get":           second(b.Get([]byte("ka"))),
	} {
		if !errors.Is(err, engine.ErrClosed) {
			t.Fatalf("%s after the end: %v, want ErrClosed", name, err)
		}
	}
	check(t, "close", e.Close())
	check(t, "close again", e.Close())
}

func second(_ []byte, err error) error { return err }
