package raftlog_test

import (
	"errors"
	"math/rand/v2"
	"testing"

	"github.com/ringkv/ringkv/internal/test/memfs"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// After a failed fsync the log refuses reads and writes: the kernel may have dropped the pages, and a second fsync would report
// success.
func TestFailedSyncIsFinal(t *testing.T) {
	fs := newFS()
	l := open(t, fs, small)
	write(t, l, func(b *raftlog.Batch) { b.Append(1, run(1, 1, 1, 100)) })
	fs.Fail = func(op memfs.Op, _ string) error {
		if op == memfs.OpSync {
			return errInjected
		}
		return nil
	}
	var b raftlog.Batch
	b.Append(1, run(2, 1, 1, 100))
	if err := l.Write(&b, true); !errors.Is(err, errInjected) {
		t.Fatalf("write: %v", err)
	}
	fs.Fail = nil
	b.Clear()
	for name, err := range map[string]error{
		"write":   l.Write(&b, true),
		"entries": second(l.Entries(1, 1, 2, 100)),
		"term":    second(l.Term(1, 1)),
		"reclaim": second(l.Reclaim(100)),
	} {
		if !errors.Is(err, raftlog.ErrFailed) || !errors.Is(err, errInjected) {
			t.Errorf("%s: %v", name, err)
		}
	}
	if err := l.Close(); err != nil {
		t.Errorf("close: %v", err)
	}
	l = open(t, fs, small)
	if l.LastIndex(1) < 1 {
		t.Error("an acknowledged entry is gone")
	}
}

func second[T any](_ T, err error) error { return err }

// Whichever call of the file system fails: the log returns the error, and all acknowledged batches survive a power loss.
func TestEveryCallThatCanFail(t *testing.T) {
	for k := 0; ; k++ {
		fs := newFS()
		fs.Fail = failAfter(k)
		acked, err := scenario(fs)
		fs.Fail = nil
		fs.Crash(rand.New(rand.NewPCG(uint64(k), 1)))
		l := open(t, fs, small)
		if last := l.LastIndex(1); last < acked || last > acked+1 {
			t.Fatalf("call %d failed: %d entries acknowledged, %d found", k, acked, last)
		}
		if err == nil {
			if k < 50 {
				t.Fatalf("only %d calls", k)
			}
			return
		}
		if !errors.Is(err, errInjected) {
			t.Fatalf("call %d: %v", k, err)
		}
	}
}

// After any failed call, the next process on the machine writes several segments, and then the power fails. Records that it
// found only in the page cache, such as the one that names the next segment, must be durable.
func TestPowerFailsAfterTheNextProcess(t *testing.T) { powerFailsAfterTheNextProcess(t, false) }

// The same holds if the failed call was an fsync, after which the kernel takes the pages for written.
func TestRecordsOfAFailedSyncAreWrittenAgain(t *testing.T) { powerFailsAfterTheNextProcess(t, true) }

func powerFailsAfterTheNextProcess(t *testing.T, forgetFailedSyncs bool) {
	for k, err := 0, errInjected; err != nil; k++ {
		for s := range seed.Series(t, 8) {
			fs := newFS()
			fs.Fail, fs.ForgetFailedSyncs = failAfter(k), forgetFailedSyncs
			_, err = scenario(fs)
			fs.Fail = nil
			fs.Kill()
			l := open(t, fs, small)
			for range 12 {
				write(t, l, func(b *raftlog.Batch) { b.Append(2, run(l.LastIndex(2)+1, 1, 1, 1000)) })
			}
			last := l.LastIndex(1)
			fs.Crash(rand.New(rand.NewPCG(uint64(k), s)))
			l, reopened := raftlog.Open(fs, dir, small)
			if reopened != nil {
				t.Fatalf("call %d failed, seed %d: %v", k, s, reopened)
			}
			if l.LastIndex(1) != last || l.LastIndex(2) != 12 {
				t.Fatalf("call %d failed, seed %d: %d and %d entries", k, s, l.LastIndex(1), l.LastIndex(2))
			}
		}
	}
}

// Open writes the records again that a killed process had not synced. A power loss during that is no damage.
func TestPowerFailsWhileRecordsAreWrittenAgain(t *testing.T) {
	for s := range seed.Series(t, 300) {
		fs := newFS()
		l := open(t, fs, small)
		var b raftlog.Batch
		b.Append(1, run(1, 1, 1, 1200))
		if err := l.Write(&b, false); err != nil {
			t.Fatal(err)
		}
		fs.Kill()
		fs.Fail = func(op memfs.Op, _ string) error {
			if op == memfs.OpSync {
				return errInjected
			}
			return nil
		}
		if _, err := raftlog.Open(fs, dir, small); !errors.Is(err, errInjected) {
			t.Fatal(err)
		}
		fs.Fail = nil
		fs.Crash(rand.New(rand.NewPCG(s, 1)))
		if _, err := raftlog.Open(fs, dir, small); err != nil {
			t.Fatalf("seed %d: %v", s, err)
		}
	}
}

// scenario writes a few segments and reclaims some. It returns the number of acknowledged entries.
func scenario(fs raftlog.FS) (uint64, error) {
	l, err := raftlog.Open(fs, dir, small)
	if err != nil {
		return 0, err
	}
	var b raftlog.Batch
	for i := range uint64(12) {
		b.Clear()
		b.Append(1, run(1+i, 1, 1, 1000))
		b.Compact(1, i)
		if err := l.Write(&b, true); err != nil {
			return i, errors.Join(err, l.Close())
		}
		if _, err := l.Reclaim(1000); err != nil {
			return i + 1, errors.Join(err, l.Close())
		}
	}
	return 12, l.Close()
}
