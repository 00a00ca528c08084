package archive_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"runtime"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

// withPast is a target that also lists the files of past days, without storing their names. Each day begins with a full backup.
type withPast struct {
	*memory
	first        time.Time
	days, perDay int
	base         []byte // the content of each past full backup

	mu       sync.Mutex // guards the fields below
	listed   int        // past folders
	deleted  int
	peakHeap uint64
}

func liveHeap() uint64 {
	var stats runtime.MemStats
	runtime.GC()
	runtime.ReadMemStats(&stats)
	return stats.HeapAlloc
}

func (p *withPast) List(ctx context.Context, folder string, found func(string, int64)) error {
	day, err := time.Parse(time.DateOnly+"/", folder)
	if err != nil || !day.Before(p.first.AddDate(0, 0, p.days)) {
		for i := 0; i < p.days && folder == ""; i++ {
			found(p.first.AddDate(0, 0, i).Format(time.DateOnly+"/"), 0)
		}
		return p.memory.List(ctx, folder, found)
	}
	for i := range p.perDay {
		kind, at := "changes", day.Add(24*time.Hour/time.Duration(p.perDay)*time.Duration(i))
		if i == 0 {
			kind = "backup"
		}
		found(fmt.Sprintf("%s000000000000-0-%s.%s", folder, at.Format("20060102T150405.000Z"), kind), 1000)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.listed, p.peakHeap = p.listed+1, max(p.peakHeap, liveHeap())
	return nil
}

func (p *withPast) Get(ctx context.Context, name string) (io.ReadCloser, error) {
	if strings.Contains(name, "/000000000000-0-") {
		return io.NopCloser(bytes.NewReader(p.base)), nil
	}
	return p.memory.Get(ctx, name)
}

func (p *withPast) Delete(context.Context, string) error {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.deleted++
	return nil
}

// TestArchiverOfAMonth in internal/test/measure has the full size, and a real process.
func TestMemoryDoesNotGrowWithKeep(t *testing.T) {
	const days, perDay, bytesPerName = 31, 1440, 200
	inWorld(t, func(t *testing.T, w *world) {
		w.Keep = 30 * 24 * time.Hour
		w.start()
		w.work(3)
		w.stop()
		target := &withPast{memory: w.target, first: time.Now().UTC().Truncate(24*time.Hour).AddDate(0, 0, -days), days: days, perDay: perDay}
		past := newCluster(w.cluster.id)
		past.logs = [partitions][]logged{} // so that its number is 0
		backup, _ := past.Backup(t.Context(), "")
		target.base, _ = io.ReadAll(backup)
		w.cluster.refusal, w.target.full = context.DeadlineExceeded, syscall.ENOSPC // a start prunes only a full target
		defer w.startOn(t.Context(), target)()
		if target.listed > 0 || !strings.Contains(w.log.String(), "archive resumes") {
			t.Errorf("a start has listed %d past folders:\n%s", target.listed, &w.log)
		}
		liveHeap() // empties the pools
		before := liveHeap()
		w.cluster.change(func() { w.cluster.refusal = nil })
		w.work(1)
		if grown := int64(target.peakHeap - before); grown > days*perDay*bytesPerName/5 || target.deleted != perDay {
			t.Errorf("the heap has grown by %d bytes, and %d files were deleted, want %d", grown, target.deleted, perDay)
		}
	})
}

// After the clock was wrong, the order of the folders is not that of the files.
func TestFoldersOfAWrongClock(t *testing.T) {
	for _, skew := range []time.Duration{-1000 * time.Hour, 1000 * time.Hour} {
		inWorld(t, func(t *testing.T, w *world) {
			w.FullEvery, w.Keep = 20*time.Second, 90*time.Second
			w.start()
			for _, skew := range []time.Duration{0, skew, 0} {
				w.skew.Store(int64(skew))
				w.work(25)
				newest := slices.Max(w.numbers())
				w.stop()
				w.start()
				if !strings.Contains(w.log.String(), fmt.Sprintf("/%012d-", newest)) {
					t.Errorf("the archiver has not resumed at number %d:\n%s", newest, &w.log)
				}
			}
			w.isCurrent()
			if age := time.Since(w.restore(archive.Number(w.numbers()[0])).at); age < w.Keep-w.MaxLag {
				t.Errorf("with a skew of %v the archive reaches back %v", skew, age)
			}
			w.work(100)
			if age := time.Since(w.restore(archive.Number(w.numbers()[0])).at); age < w.Keep || age > w.Keep+2*w.FullEvery {
				t.Errorf("after a skew of %v the archive reaches back %v", skew, age)
			}
		})
	}
}

// numbers returns those of all files, in order.
func (w *world) numbers() (numbers []uint64) {
	for _, name := range append(w.target.names(".backup"), w.target.names(".changes")...) {
		numbers = append(numbers, numberOf(name))
	}
	slices.Sort(numbers)
	return numbers
}

// The files of the two archivers are in different folders, and cover the same time.
func TestRetentionWithClocksOnTwoDays(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.FullEvery, w.Keep = 2*time.Minute, 8*time.Minute
		w.Interval, w.MaxLag = 5*time.Second, 10*time.Second
		w.start()
		w.pass(time.Second)
		w.startWith(func() time.Time { return w.now().Add(24 * time.Hour) })
		w.work(150)
		if age := time.Since(w.restore(archive.Number(numberOf(w.target.names(".backup")[0]))).at); age < w.Keep {
			t.Errorf("the archive reaches back %v", age)
		}
	})
}
