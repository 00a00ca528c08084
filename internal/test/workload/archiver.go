package workload

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"path"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
)

// maxMoments of a run join the histories. More would only slow their checks down.
const maxMoments = 40

// archiver keeps an archive during a run. Now and then it is killed, or its target is full.
type archiver struct {
	*client.Client
	run    *run
	target *fillable
	stop   func()

	reported atomic.Bool // the cluster knows of the archive

	mu       sync.Mutex      // guards requests
	requests []time.Duration // when each request for a file began. One follows the header of the other
}

func startArchiver(r *run, c *worker) *archiver {
	dir, err := target.Parse(r.ArchiveDir, nil)
	if err != nil {
		r.Fail("the target of the archive: %v", err)
		return nil
	}
	a := &archiver{Client: c.Client, run: r, target: &fillable{Target: dir, trace: r.Trace}}
	cfg := archive.Config{Settings: archive.DefaultSettings(), Cluster: a, Target: a.target, Logger: r.Logger("archiver", nil), Now: time.Now}
	cfg.Interval, cfg.FullEvery = pick(c.rng, time.Second, cfg.Interval), pick(c.rng, 30*time.Second, cfg.FullEvery, cfg.FullEvery)
	cfg.MaxLag = cmp.Or(r.ArchiveMaxLag, cfg.MaxLag)
	ctx, cancel := context.WithCancel(r.ctx)
	ended := make(chan struct{})
	a.stop = func() {
		cancel()
		<-ended
	}
	go func() {
		defer close(ended)
		for a.live(ctx, cfg, c.rng) {
		}
	}()
	return a
}

// live runs one process, and waits until the next may start. It reports whether there is a next one.
func (a *archiver) live(ctx context.Context, cfg archive.Config, rng *rand.Rand) bool {
	isFull, life := rng.IntN(5) == 0, between(rng, 5*time.Second, time.Minute)
	if a.target.full.Store(isFull); isFull {
		life = between(rng, time.Second, 5*time.Second)
	}
	process, kill := context.WithTimeout(ctx, life)
	defer kill()
	if err := archive.Run(process, cfg); err != nil {
		a.run.Fail("the archiver has ended: %v", err)
		return false
	}
	return sleep(ctx, between(rng, 0, 5*time.Second))
}

// fillable is a target that can be full.
type fillable struct {
	archive.Target
	trace *Trace
	full  atomic.Bool

	// These are times of the trace.
	fullUntil atomic.Int64
	stored    atomic.Int64 // of the last file with a restore point
}

func (f *fillable) Put(ctx context.Context, name string, r io.Reader, estimate int64) error {
	if f.full.Load() || int64(f.trace.Now()) < f.fullUntil.Load() {
		return syscall.ENOSPC
	}
	err := f.Target.Put(ctx, name, r, estimate)
	if ext := path.Ext(name); err == nil && (ext == ".backup" || ext == ".changes") {
		f.stored.Store(int64(f.trace.Now()))
	}
	return err
}

// FillArchive makes the archive's target full for a time. The archiver must have started.
func (l *Workload) FillArchive(d time.Duration) {
	l.archiver.target.fullUntil.Store(int64(l.run.Now() + d))
}

// ArchiveLag returns the time since the archive got its last restore point, which is at least that old. It is 0 until the archiver has
// told the cluster of the archive. Any goroutine may call it after the last call of Raise.
func (l *Workload) ArchiveLag() time.Duration {
	if l.archiver == nil || !l.archiver.reported.Load() {
		return 0
	}
	return l.run.Now() - time.Duration(l.archiver.target.stored.Load())
}

// HasUnknownArchive reports whether the archiver has yet to tell the cluster of its archive. Any goroutine may call it, as ArchiveLag.
func (l *Workload) HasUnknownArchive() bool { return l.archiver != nil && !l.archiver.reported.Load() }

// CutBegan takes the time of a restore point of the archive. That point has all writes that were acknowledged before the result.
func (l *Workload) CutBegan(point time.Time) time.Time {
	began, _ := l.archiver.during(point)
	return l.run.Start.Add(began)
}

func (a *archiver) SendArchiveReport(ctx context.Context, name string, r api.ArchiveReport) error {
	err := a.Client.SendArchiveReport(ctx, name, r)
	if err == nil {
		a.reported.Store(true)
	}
	return err
}

func (a *archiver) Backup(ctx context.Context, prefix string) (io.ReadCloser, error) {
	a.noteRequest()
	return a.Client.Backup(ctx, prefix)
}

func (a *archiver) Changes(ctx context.Context, since []byte) (io.ReadCloser, error) {
	a.noteRequest()
	body, err := a.Client.Changes(ctx, since)
	if errors.Is(err, client.ErrCursorTooOld) && a.run.KeepsChanges() {
		a.run.Fail("the archive gets a gap: %v", err)
	}
	if err != nil || !a.run.KeepsChanges() {
		return body, err
	}
	return a.requireOnlyChanges(body), nil
}

// requireOnlyChanges fails the run if a file of changes copies whole partitions. That is what a small cluster sends instead of a gap. It
// returns the file unread.
func (a *archiver) requireOnlyChanges(body io.ReadCloser) io.ReadCloser {
	var start bytes.Buffer
	if file, err := backupfile.NewArchiveReader(io.TeeReader(body, &start)); err == nil { // otherwise the archiver meets the error
		file.Close()
		if whole := file.Header.Whole; len(whole) > 0 && a.run.KeepsChanges() {
			a.run.Fail("the change logs of the partitions %v lack changes that the archive needs", whole)
		}
	}
	return struct {
		io.Reader
		io.Closer
	}{io.MultiReader(&start, body), body}
}

func (a *archiver) noteRequest() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.requests = append(a.requests, a.run.Now())
}

// during returns the times between which the cut of a moment lies. A file's time is rounded up to a millisecond.
func (a *archiver) during(moment time.Time) (began, end time.Duration) {
	a.mu.Lock()
	defer a.mu.Unlock()
	end = moment.Sub(a.run.Start)
	i, _ := slices.BinarySearch(a.requests, end-time.Millisecond)
	return a.requests[max(i-1, 0)], end
}

// extract merges a moment into a backup.
func (a *archiver) extract(m *archive.Moment) ([]byte, error) {
	a.run.Beats.Add(1)
	var file bytes.Buffer
	_, err := m.Write(a.run.ctx, &file, "", nil)
	return file.Bytes(), err
}

// finish ends the archiver. The archive must verify, and saw gets some of its moments.
func (a *archiver) finish(healthy bool, saw func(values map[string][]byte, began, end time.Duration)) {
	r := a.run
	a.stop()
	opened, err := archive.Open(r.ctx, a.target, nil)
	if !healthy && (err != nil || len(opened.Spans()) == 0) {
		return
	} else if err != nil {
		r.Fail("open the archive: %v", err)
		return
	}
	problems, err := opened.Verify(r.ctx, nil)
	problems = slices.DeleteFunc(problems, func(err error) bool { return errors.Is(err, archive.ErrNoMoment) })
	if err != nil || len(problems) > 0 {
		r.Fail("the archive does not verify: %v", errors.Join(append(problems, err)...))
		return
	}
	r.Add("spans of archives", len(opened.Spans()))
	for _, number := range a.someNumbers() {
		m, values, err := a.read(opened, number)
		if errors.Is(err, archive.ErrNoMoment) { // its full backup has failed
			continue
		} else if err != nil {
			r.Fail("moment %d of the archive: %v", number, err)
			return
		}
		began, end := a.during(m.Time)
		r.Line("moment %d of the archive is from %.4f to %.4f", number, began.Seconds(), end.Seconds())
		saw(values, began, end)
		r.Add("moments of archives", 1)
	}
}

func (a *archiver) read(opened *archive.Archive, number uint64) (*archive.Moment, map[string][]byte, error) {
	m, err := opened.Moment(archive.Number(number))
	if err != nil {
		return nil, nil, err
	}
	file, err := a.extract(m)
	if err != nil {
		return nil, nil, err
	}
	values, err := ValuesOf(file)
	return m, values, err
}

func (a *archiver) someNumbers() (numbers []uint64) {
	folders := []string{""}
	found := func(name string, _ int64) {
		if strings.HasSuffix(name, "/") {
			folders = append(folders, name)
			return
		}
		text, _, _ := strings.Cut(path.Base(name), "-")
		if n, err := strconv.ParseUint(text, 10, 64); err == nil && !slices.Contains(numbers, n) {
			numbers = append(numbers, n)
		}
	}
	for i := 0; i < len(folders); i++ {
		if err := a.target.List(a.run.ctx, folders[i], found); err != nil {
			a.run.Fail("list the archive: %v", err)
		}
	}
	a.run.stream(6000).Shuffle(len(numbers), func(i, j int) { numbers[i], numbers[j] = numbers[j], numbers[i] })
	return numbers[:min(len(numbers), maxMoments)]
}

// compareWithBackups waits for a moment between two backups. Whatever both have alike, the moment must have too, and nothing that both lack.
// That includes versions, content types and idempotency keys, which no history shows.
func (a *archiver) compareWithBackups(c *client.Client) {
	r := a.run
	before := a.backUp(c)
	got := a.nextMoment(c)
	after := a.backUp(c)
	if r.Failed() {
		return
	}
	for _, records := range []map[string]string{before, got} {
		for name := range records {
			if before[name] == after[name] && got[name] != before[name] && name != `key "moment"` {
				r.Fail("the archive's last moment has %s as %.80q, and backups before and after it as %.80q", name, got[name], before[name])
			}
		}
	}
	r.Add("archives that equal a backup", 1)
}

// backUp returns the records of a new backup.
func (a *archiver) backUp(c *client.Client) (records map[string]string) {
	a.run.must("no backup succeeds", func(ctx context.Context) error {
		stream, err := c.Backup(ctx, "")
		if err != nil {
			return err
		}
		defer stream.Close()
		records, err = recordsOf(stream)
		return err
	})
	return records
}

// nextMoment returns the records of a moment whose cut has begun after the call.
func (a *archiver) nextMoment(c *client.Client) (records map[string]string) {
	called := a.run.Now()
	a.run.must("the archive does not catch up", func(ctx context.Context) error {
		_, _ = c.Put(ctx, "moment", nil) // a file without changes is not stored
		opened, err := archive.Open(ctx, a.target, nil)
		if err != nil {
			return err
		}
		m, err := opened.Moment(archive.When{})
		if err != nil {
			return err
		} else if began, _ := a.during(m.Time); began < called {
			return fmt.Errorf("its last moment is %s", m.Name)
		}
		file, err := a.extract(m)
		if err == nil {
			records, err = recordsOf(bytes.NewReader(file))
		}
		if err != nil {
			a.run.Fail("the latest moment of the archive: %v", err)
		}
		return err
	})
	return records
}
