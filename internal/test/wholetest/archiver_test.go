//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	archives "github.com/ringkv/ringkv/internal/app/archive"
	"github.com/ringkv/ringkv/internal/app/archive/target"
	"github.com/ringkv/ringkv/storage/command"
)

// maxMoments of a run join the histories. More would only slow their checks down.
const maxMoments = 40

// archiver keeps an archive during a run. Now and then it is killed, or its target is full.
type archiver struct {
	*client.Client
	w      *world
	target *fillable
	stop   func()

	mu       sync.Mutex      // guards requests
	requests []time.Duration // when each request for a file began. One follows the header of the other
}

func (w *world) startArchiver() *archiver {
	dir, err := target.Parse(filepath.Join(w.scratch, "archive"), nil)
	w.must(err)
	c := w.newWorker(workers + 2)
	a := &archiver{Client: c.Client, w: w, target: &fillable{Target: dir}}
	cfg := archives.Config{Settings: archives.DefaultSettings(), Cluster: a, Target: a.target, Logger: w.logger("archiver", new(atomic.Bool)), Now: time.Now}
	cfg.Interval, cfg.FullEvery = pick(c.rng, time.Second, cfg.Interval), pick(c.rng, 30*time.Second, cfg.FullEvery, cfg.FullEvery)
	ctx, cancel := context.WithCancel(w.t.Context())
	ended := make(chan struct{})
	a.stop = func() {
		cancel()
		<-ended
	}
	go func() {
		defer close(ended)
		for ctx.Err() == nil && a.live(ctx, cfg, c.rng) {
		}
	}()
	return a
}

// live runs one process, and waits until the next may start. It reports false if the archiver has ended by itself.
func (a *archiver) live(ctx context.Context, cfg archives.Config, rng *rand.Rand) bool {
	isFull, life := rng.IntN(5) == 0, between(rng, 5*time.Second, time.Minute)
	if a.target.full.Store(isFull); isFull {
		life = between(rng, time.Second, 5*time.Second)
	}
	process, kill := context.WithTimeout(ctx, life)
	defer kill()
	if err := archives.Run(process, cfg); err != nil {
		a.w.fail("the archiver has ended: %v", err)
		return false
	}
	select {
	case <-ctx.Done():
	case <-time.After(between(rng, 0, 5*time.Second)):
	}
	return true
}

// fillable is a target that can be full.
type fillable struct {
	archives.Target
	full atomic.Bool
}

func (f *fillable) Put(ctx context.Context, name string, r io.Reader, estimate int64) error {
	if f.full.Load() {
		return syscall.ENOSPC
	}
	return f.Target.Put(ctx, name, r, estimate)
}

func (a *archiver) Backup(ctx context.Context, prefix string) (io.ReadCloser, error) {
	a.noteRequest()
	return a.Client.Backup(ctx, prefix)
}

func (a *archiver) Changes(ctx context.Context, since []byte) (io.ReadCloser, error) {
	a.noteRequest()
	return a.Client.Changes(ctx, since)
}

func (a *archiver) noteRequest() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.requests = append(a.requests, a.w.now())
}

// during returns the times between which the cut of a moment lies. A file's time is rounded up to a millisecond.
func (a *archiver) during(m *archives.Moment) (began, end time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	end = m.Time.Sub(a.w.trace.start)
	i, _ := slices.BinarySearch(a.requests, end-time.Millisecond)
	return a.requests[max(i-1, 0)], end
}

// extract merges a moment into a backup.
func (a *archiver) extract(opened *archives.Archive, when archives.When) (*backup, error) {
	m, err := opened.Moment(when)
	if err != nil {
		return nil, err
	}
	var file bytes.Buffer
	if _, err := m.Write(a.w.within(time.Minute), &file, "", nil); err != nil {
		return nil, err
	}
	b := &backup{file: file.Bytes()}
	b.began, b.end = a.during(m)
	return b, nil
}

// finish requires that the archive of a whole cluster catches up, and then ends the archiver. The archive must verify, and its moments
// are backups like the others.
func (a *archiver) finish(whole bool) {
	w := a.w
	if whole && !w.failed() {
		a.compareWithBackups()
	}
	a.stop()
	opened, err := archives.Open(w.within(time.Minute), a.target, nil)
	if w.failed() || !whole && (err != nil || len(opened.Spans()) == 0) {
		return
	} else if err != nil {
		w.fail("open the archive: %v", err)
		return
	}
	problems, err := opened.Verify(w.within(time.Minute), nil)
	if problems = slices.DeleteFunc(problems, func(err error) bool { return errors.Is(err, archives.ErrNoMoment) }); err != nil || len(problems) > 0 {
		w.fail("the archive does not verify: %v", errors.Join(append(problems, err)...))
		return
	}
	w.add("spans of archives", len(opened.Spans()))
	for _, number := range a.someNumbers() {
		var values map[string][]byte
		b, err := a.extract(opened, archives.Number(number))
		if errors.Is(err, archives.ErrNoMoment) { // its full backup has failed
			continue
		} else if err == nil {
			values, err = b.read()
		}
		if err != nil {
			w.fail("moment %d of the archive: %v", number, err)
			return
		}
		w.line("moment %d of the archive is from %.4f to %.4f", number, b.began.Seconds(), b.end.Seconds())
		w.load.sawSnapshot(values, b.began, b.end)
		w.add("moments of archives", 1)
	}
}

func (a *archiver) someNumbers() (numbers []uint64) {
	a.w.must(a.target.List(a.w.within(time.Minute), func(name string, _ int64) {
		text, _, _ := strings.Cut(path.Base(name), "-")
		if n, err := strconv.ParseUint(text, 10, 64); err == nil && !slices.Contains(numbers, n) {
			numbers = append(numbers, n)
		}
	}))
	a.w.rng.Shuffle(len(numbers), func(i, j int) { numbers[i], numbers[j] = numbers[j], numbers[i] })
	return numbers[:min(len(numbers), maxMoments)]
}

// compareWithBackups waits for a moment between two backups. Whatever both have alike, the moment must have too, and nothing that both lack.
// That includes versions, content types and idempotency keys, which no history shows.
func (a *archiver) compareWithBackups() {
	w := a.w
	var before, after map[string]string
	var moment *backup
	admin := w.filter((*node).running)[0].admin
	take := func(records *map[string]string) error {
		stream, err := admin.Backup(w.within(time.Minute), "")
		if err != nil {
			return err
		}
		defer stream.Close()
		*records, err = recordsOf(stream)
		return err
	}
	err := w.await(func() error { return take(&before) })
	taken := w.now()
	err = errors.Join(err, w.await(func() error {
		_, _ = admin.Put(w.within(patience), "moment", nil) // a file without changes is not stored
		opened, err := archives.Open(w.within(patience), a.target, nil)
		if err != nil {
			return err
		}
		m, err := opened.Moment(archives.When{})
		if err != nil {
			return err
		} else if began, _ := a.during(m); began < taken {
			return fmt.Errorf("its last moment is %s", m.Name)
		}
		if moment, err = a.extract(opened, archives.When{}); err != nil {
			w.fail("the latest moment of the archive: %v", err)
		}
		return err
	}))
	if err = errors.Join(err, w.await(func() error { return take(&after) })); err != nil {
		w.fail("%v after the last fault the archive has not caught up: %v", bound, err)
		return
	}
	got, err := recordsOf(bytes.NewReader(moment.file))
	w.must(err)
	for _, records := range []map[string]string{before, got} {
		for name := range records {
			if before[name] == after[name] && got[name] != before[name] && name != `key "moment"` {
				w.fail("the archive's last moment has %s as %.80q, and backups before and after it as %.80q", name, got[name], before[name])
			}
		}
	}
	w.add("archives that equal a backup", 1)
}

// recordsOf describes the keys, idempotency keys and tokens of a backup, without the time that they have left.
func recordsOf(backup io.Reader) (map[string]string, error) {
	r, err := backupfile.NewReader(backup)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	all := map[string]string{}
	for err == nil {
		var records []byte
		if records, err = r.Next(); err != nil {
			break
		}
		err = command.VisitRestored(records, func(r *command.RestoredRecord) error {
			if it := r.Item; it != nil {
				all[fmt.Sprintf("key %q", it.Key)] = fmt.Sprint(it.Version, it.TTL > 0, it.ContentType, string(it.Value))
			} else {
				all[fmt.Sprintf("idempotency key %x", r.Response.Hash)] = fmt.Sprintf("%x", r.Response.Response)
			}
			return nil
		})
	}
	if !errors.Is(err, io.EOF) {
		return nil, err
	}
	for _, t := range r.Manifest.Tokens {
		all["token "+t.Hash] = string(t.Rights)
	}
	return all, nil
}
