package enginetest

import (
	"errors"
	"testing"

	"github.com/ringkv/ringkv/storage/engine"
)

// testCreate: a key that was created and deleted stays deleted after a crash, also if an older value was deleted shortly before.
func testCreate(t *testing.T, f Fixture) {
	e := open(t, f)
	write(t, e, "ka", "old", "kb", "old")
	check(t, "sync", e.Sync())
	b := e.Batch()
	check(t, "delete", b.Delete([]byte("ka")))
	check(t, "create what was deleted", b.Create([]byte("ka"), []byte("new")))
	check(t, "create", b.Create([]byte("kc"), []byte("new")))
	expect(t, "batch", contents(t, b, []byte("ka"), nil), "ka=new kb=old kc=new")
	check(t, "delete", b.Delete([]byte("kb")))
	check(t, "commit", b.Commit())
	b = e.Batch()
	check(t, "create what a commit deleted", b.Create([]byte("kb"), []byte("new")))
	for _, k := range []string{"ka", "kb", "kc"} {
		check(t, "delete", b.Delete([]byte(k)))
	}
	check(t, "commit", b.Commit())
	v := e.View()
	expect(t, "committed", contents(t, v, []byte("ka"), nil), "")
	v.Close()
	check(t, "sync", e.Sync())
	check(t, "power cut", f.PowerCut(e))
	e = open(t, f)
	defer e.Close()
	v = e.View()
	defer v.Close()
	expect(t, "after a power cut", contents(t, v, []byte("ka"), nil), "")
}

func testReopen(t *testing.T, f Fixture) {
	e := open(t, f)
	write(t, e, "ka", "1", "kb", "2")
	write(t, e, "ka", "3")
	for range 3 {
		check(t, "close", e.Close())
		e = open(t, f)
		v := e.View()
		expect(t, "contents", contents(t, v, []byte("ka"), nil), "ka=3 kb=2")
		v.Close()
	}
	check(t, "close", e.Close())
}

func testCrash(t *testing.T, f Fixture) {
	e := open(t, f)
	want := model{}
	for i := range 4 {
		k, v := string([]byte{'k', 'a' + byte(i)}), string([]byte{'0' + byte(i)})
		write(t, e, k, v)
		want[k] = v
		syncIfVolatile(t, f, e)
		b := e.Batch()
		check(t, "set", b.Set([]byte("lost"), []byte(v)))
		if i%2 == 0 {
			b.Discard()
		}
		check(t, "crash", f.Crash(e))
		if i%2 == 1 {
			b.Discard()
		}
		e = open(t, f)
		view := e.View()
		expect(t, "after the crash", contents(t, view, []byte("aa"), nil), want.contents())
		view.Close()
	}
	check(t, "close", e.Close())
}

func testSync(t *testing.T, f Fixture) {
	e := open(t, f)
	check(t, "sync of nothing", e.Sync())
	write(t, e, "ka", "1")
	check(t, "sync", e.Sync())
	check(t, "sync again", e.Sync())
	v := e.View()
	expectGet(t, v, "ka", "1")
	v.Close()
	check(t, "close", e.Close())
	if err := e.Sync(); !errors.Is(err, engine.ErrClosed) {
		t.Fatalf("sync after the end: %v, want ErrClosed", err)
	}
}

// testPowerCut commits a counter together with a key for each number. After a power loss the keys must match the counter, which
// must be at least its last synced value.
func testPowerCut(t *testing.T, f Fixture) {
	e := open(t, f)
	n, synced := byte('0'), byte('0')
	for round := range 8 {
		for range 5 {
			n++
			write(t, e, "count", string(n), "k"+string(n), "x")
			if int(n)%3 == round%3 {
				check(t, "sync", e.Sync())
				synced = n
			}
		}
		check(t, "power cut", f.PowerCut(e))
		e = open(t, f)
		v := e.View()
		left := synced
		if b, err := v.Get([]byte("count")); err == nil {
			left = b[0]
		} else if synced > '0' {
			t.Fatalf("round %d: the count is gone: %v", round, err)
		}
		if left < synced || left > n {
			t.Fatalf("round %d: %c is left, %c was synced, %c the last", round, left, synced, n)
		}
		for k := byte('1'); k <= n; k++ {
			if k <= left {
				expectGet(t, v, "k"+string(k), "x")
			} else {
				expectAbsent(t, v, "k"+string(k))
			}
		}
		v.Close()
		n, synced = left, left
	}
	check(t, "close", e.Close())
}

func testOpenIsDurable(t *testing.T, f Fixture) {
	e := open(t, f)
	write(t, e, "ka", "1")
	write(t, e, "kb", "2")
	syncIfVolatile(t, f, e)
	check(t, "crash", f.Crash(e))
	e = open(t, f)
	check(t, "power cut", f.PowerCut(e))
	e = open(t, f)
	v := e.View()
	expect(t, "after both", contents(t, v, []byte("aa"), nil), "ka=1 kb=2")
	v.Close()
	check(t, "close", e.Close())
}
