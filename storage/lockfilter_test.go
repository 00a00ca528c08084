package storage_test

import (
	"fmt"
	"slices"
	"strconv"
	"sync"
	"testing"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// replica.shadow checks after every entry of every test that the filter contains all locked keys, and nothing without a lock.

// shadowKeys have a key for each counter of the filter.
var shadowKeys = func() (keys [][]byte) {
	for i := range 256 {
		keys = append(keys, []byte{byte(i)})
	}
	return keys
}()

// locking returns a prepare of partition 0 alone, with the given operations.
func locking(ops ...command.TxnOp) *command.Prepare {
	return &command.Prepare{Protocol: command.Auto, Participants: []ring.PartitionID{0}, Partitions: 1, Then: ops}
}

func opOf(k command.OpKind, key string) command.TxnOp {
	op := command.TxnOp{Kind: k, Key: []byte(key)}
	if k == command.OpPut {
		op.Value = []byte("v")
	}
	return op
}

func ended(kind command.Kind, seq uint64) *command.Command {
	c := prepared(seq, nil)
	c.Kind = kind
	if kind == command.KindCommit {
		c.Txn.Decision = command.DecideThen
	}
	return c
}

// hold prepares p, which must be possible.
func (r *replica) hold(seq uint64, p *command.Prepare) {
	r.t.Helper()
	if reply := r.apply(prepared(seq, p)).Txn; reply.Kind != command.ReplyYes {
		r.t.Fatalf("transaction %d: %+v", seq, reply)
	}
}

// under reports whether the filter contains any key.
func (r *replica) under() bool {
	return slices.ContainsFunc(shadowKeys, r.p.LockFilter().MayContain)
}

func TestShadowOfALock(t *testing.T) {
	conditions := locking(opOf(command.OpGet, "a"))
	conditions.If = []command.TxnCondition{
		{Test: command.TestAbsent, Key: []byte("b")},
		{Test: command.TestFencingToken, Key: []byte("m"), Want: 1},
	}
	token := locking(opOf(command.OpGet, "a"))
	token.IdempotencyKey = &command.IdempotencyKey{Hash: [16]byte{7}}
	for name, c := range map[string]struct {
		part *command.Prepare
		key  string // on which it falls; none if empty
	}{
		"put":                          {locking(opOf(command.OpPut, "k")), "k"},
		"delete":                       {locking(opOf(command.OpDelete, "k")), "k"},
		"put behind a get":             {locking(opOf(command.OpGet, "k"), opOf(command.OpPut, "k")), "k"},
		"get":                          {locking(opOf(command.OpGet, "k")), ""},
		"conditions, on a lock's name": {conditions, ""},
		"token":                        {token, ""},
	} {
		for _, end := range []command.Kind{command.KindCommit, command.KindAbort} {
			t.Run(fmt.Sprintf("%s, %v", name, end), func(t *testing.T) {
				r := newReplica(t, 0)
				r.hold(1, c.part)
				if r.p.Locks().Len() == 0 {
					t.Fatal("nothing is locked")
				}
				if c.key == "" && r.under() || c.key != "" && !r.p.LockFilter().MayContain([]byte(c.key)) {
					t.Error("falls where it should not, or not where it should")
				}
				r.open() // the locks are found again
				if c.key == "" && r.under() || c.key != "" && !r.p.LockFilter().MayContain([]byte(c.key)) {
					t.Error("another one after a restart")
				}
				r.apply(ended(end, 1))
				if r.under() {
					t.Error("falls in the end")
				}
			})
		}
	}
}

// TestFilterIsSelective checks that a lock affects about one key in sixty.
func TestFilterIsSelective(t *testing.T) {
	r := newReplica(t, 0)
	r.hold(1, locking(opOf(command.OpPut, "k")))
	n := 0
	for _, key := range shadowKeys {
		if r.p.LockFilter().MayContain(key) {
			n++
		}
	}
	if n == 0 || n > len(shadowKeys)/20 {
		t.Errorf("falls on %d of %d other keys", n, len(shadowKeys))
	}
}

// TestFilterAfterALaterAttempt checks that the filter keeps the keys that both attempts lock, and drops those of only the
// first.
func TestFilterAfterALaterAttempt(t *testing.T) {
	r := newReplica(t, 0)
	r.hold(1, locking(opOf(command.OpPut, "both"), opOf(command.OpPut, "first")))
	again := prepared(1, locking(opOf(command.OpPut, "both"), opOf(command.OpPut, "second")))
	again.Txn.Attempt = 2
	if reply := r.apply(again).Txn; reply.Kind != command.ReplyYes {
		t.Fatalf("got %+v", reply)
	}
	for key, want := range map[string]bool{"both": true, "first": false, "second": true} {
		if got := r.p.LockFilter().MayContain([]byte(key)); got != want {
			t.Errorf("on %q: %v", key, got)
		}
	}
	end := ended(command.KindCommit, 1)
	end.Txn.Attempt = 2
	r.apply(end)
	if r.under() {
		t.Error("falls in the end")
	}
}

// TestFilterUntilTheBatchIsCommitted checks that a released lock stays in the filter until the batch with its effects is
// committed, however often it is taken again.
func TestFilterUntilTheBatchIsCommitted(t *testing.T) {
	seed.Check(t, func(t *rapid.T) {
		r := newReplica(t, 0)
		key := []byte("k")
		r.hold(1, locking(opOf(command.OpPut, "k")))
		b := r.e.Batch()
		defer b.Discard()
		seq, held := uint64(1), true
		for range rapid.IntRange(1, 9).Draw(t, "entries") {
			c := ended(rapid.SampledFrom([]command.Kind{command.KindCommit, command.KindAbort}).Draw(t, "end"), seq)
			if !held {
				seq++
				c = prepared(seq, locking(opOf(command.OpPut, "k")))
			}
			held = !held
			_, err := r.p.Apply(b, r.p.Meta().Applied+1, 1, command.Append(nil, c))
			r.must(err)
			if _, locked := r.p.Locks().ExclusiveHolder(key); locked != held || !r.p.LockFilter().MayContain(key) {
				t.Fatalf("locked %v, want %v; shadow %v", locked, held, r.p.LockFilter().MayContain(key))
			}
		}
		r.must(r.p.Flush(b))
		r.must(b.Commit())
		r.fall([][]byte{key})
		r.p.Committed()
		if got := r.p.LockFilter().MayContain(key); got != held {
			t.Fatalf("locked %v, shadow %v", held, got)
		}
	})
}

// TestFilterIsReadConcurrently checks that a reader on any goroutine that finds no lock on a key sees everything decided
// before.
func TestFilterIsReadConcurrently(t *testing.T) {
	r := newReplica(t, 0)
	const keys, rounds, readers = 4, 300, 3
	var mu sync.Mutex // guards decided
	decided := make([]int, keys)
	stop := make(chan struct{})
	var wg sync.WaitGroup
	shadow := r.p.LockFilter()
	for range readers {
		wg.Go(func() {
			for i := 0; ; i = (i + 1) % keys {
				select {
				case <-stop:
					return
				default:
				}
				mu.Lock()
				least := decided[i]
				mu.Unlock()
				if shadow.MayContain(fmt.Appendf(nil, "k%d", i)) {
					continue
				}
				item, err := r.get(fmt.Sprintf("k%d", i))
				got, _ := strconv.Atoi(string(item.Value))
				if got < least {
					t.Errorf("k%d is %d, %v, and %d was decided", i, got, err, least)
				}
			}
		})
	}
	for n := range rounds {
		seq, i := uint64(n+1), n%keys
		op := opOf(command.OpPut, fmt.Sprintf("k%d", i))
		op.Value = strconv.AppendInt(nil, int64(seq), 10)
		r.hold(seq, locking(op))
		mu.Lock()
		decided[i] = int(seq)
		mu.Unlock()
		r.apply(ended(command.KindCommit, seq))
	}
	close(stop)
	wg.Wait()
}

// TestFilterOfSeveralKeys checks that a read of several keys notices every exclusive lock acquired before its view is open, and
// no other.
func TestFilterOfSeveralKeys(t *testing.T) {
	a, b := []byte("a"), []byte("b")
	r := newReplica(t, 0)
	shadow := r.p.LockFilter()
	since, free := shadow.Check([][]byte{a, b})
	if !free || !shadow.UnchangedSince(since) {
		t.Fatal("nothing is locked")
	}
	r.hold(1, locking(opOf(command.OpGet, "a")))
	if !shadow.UnchangedSince(since) {
		t.Error("a shared lock disturbs")
	}
	r.hold(2, locking(opOf(command.OpPut, "b")))
	if shadow.UnchangedSince(since) {
		t.Error("a lock that came does not disturb")
	}
	r.apply(ended(command.KindCommit, 2))
	if shadow.UnchangedSince(since) {
		t.Error("a lock that came and went does not disturb")
	}
	r.hold(3, locking(opOf(command.OpDelete, "b")))
	if _, free := shadow.Check([][]byte{a, b}); free {
		t.Error("a locked key was not seen")
	}
	since, free = shadow.Check([][]byte{a})
	r.apply(ended(command.KindAbort, 3))
	if !free || !shadow.UnchangedSince(since) {
		t.Error("another key's lock, or its end, disturbs")
	}
}
