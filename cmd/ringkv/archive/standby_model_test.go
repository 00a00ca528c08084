package archive_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/storage/command"
)

// standby is a model of a standby's nodes. After each step it requires that it has the keys and idempotency keys of the source's cut.
type standby struct {
	w      *world
	target archive.Target // nil for that of the world
	log    lockedBuffer

	mu        sync.Mutex // guards the rest
	id        string
	status    api.Standby
	keys      map[string]entry // without TTLs
	responses map[string]bool
	promotion api.Promotion
	maxLag    time.Duration
	problem   string
	steps     int // that are complete
	records   int // that were loaded

	refusal    error         // of every step
	cutSteps   int           // so many steps fail after their first record
	cutSeals   int           // so many promotions fail after the seal
	stepTime   time.Duration // between the announcement and the loads
	isTampered bool          // the keys are wrong on purpose
}

func (w *world) newStandby() *standby {
	return &standby{w: w, id: "standby", status: api.Standby{State: api.StandbyNone}, keys: map[string]entry{}, responses: map[string]bool{}}
}

func (s *standby) change(fn func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	fn()
}

func (s *standby) Cluster(context.Context) (api.Cluster, error) {
	return api.Cluster{ClusterID: s.id}, nil
}

func (s *standby) List(context.Context, client.ListOptions) iter.Seq2[client.Item, error] {
	return func(func(client.Item, error) bool) {}
}

func (s *standby) StandbyProgress(context.Context) (status api.Standby, _ error) {
	s.change(func() { status = s.status })
	return status, nil
}

func (s *standby) Standby(context.Context) (status api.Standby, _ error) {
	s.change(func() {
		status = s.status
		status.Counts = s.counts()
	})
	return status, nil
}

func (s *standby) counts() *api.StandbyCounts {
	counts := &api.StandbyCounts{Keys: uint64(len(s.keys)), Exact: s.status.Applied != nil && s.status.Applying == nil}
	for key, e := range s.keys {
		counts.Bytes += uint64(len(key) + len(e.value))
	}
	return counts
}

func (s *standby) ReportStandby(_ context.Context, maxLag time.Duration, problem string) error {
	s.change(func() { s.maxLag, s.problem = maxLag, problem })
	return nil
}

func isAt(p *api.StandbyPoint, cursor string) bool {
	return p == nil && cursor == "" || p != nil && p.Cursor == cursor
}

func (s *standby) announce(step api.StandbyStep) (stepTime time.Duration, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	isNew := s.status.State == api.StandbyNone && step.From == ""
	switch {
	case s.refusal != nil:
		return 0, s.refusal
	case isNew && len(s.keys) > 0:
		return 0, api.ErrNotEmpty
	case !isNew && s.status.State != api.StandbyFollowing, !isAt(s.status.Applied, step.From):
		return 0, api.ErrConflict
	case s.status.Applying != nil && !isAt(s.status.Applying, step.To.Cursor):
		return 0, api.ErrConflict
	}
	s.status.State, s.status.Applying = api.StandbyFollowing, &step.To
	return s.stepTime, nil
}

func (s *standby) LoadStandby(_ context.Context, step api.StandbyStep, body io.Reader) (api.Standby, error) {
	file, err := backupfile.NewArchiveReader(body)
	if err != nil {
		return api.Standby{}, err
	}
	defer file.Close()
	stepTime, err := s.announce(step)
	time.Sleep(stepTime)
	for err == nil {
		var records []byte
		if records, err = file.Next(); err == nil {
			err = command.VisitChanged(records, func(rec *command.RestoredRecord) error { return s.load(step, rec) })
		}
	}
	if file.Manifest == nil {
		return api.Standby{}, err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if !isAt(s.status.Applying, step.To.Cursor) {
		return api.Standby{}, api.ErrConflict
	}
	s.status.Applied, s.status.Applying = &step.To, nil
	s.steps++
	s.compare(file.Header.ID)
	return s.status, nil
}

func (s *standby) load(step api.StandbyStep, rec *command.RestoredRecord) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch it := rec.Item; {
	case !isAt(s.status.Applying, step.To.Cursor):
		return api.ErrConflict
	case it != nil:
		s.keys[string(it.Key)] = entry{value: string(it.Value), version: uint64(it.Version)}
	case rec.Response != nil:
		s.responses[string(rec.Response.Hash[:])] = true
	default:
		delete(s.keys, string(rec.Deleted))
	}
	s.records++
	if s.cutSteps > 0 {
		s.cutSteps--
		return api.ErrUnavailable
	}
	return nil
}

func (s *standby) compare(id uint64) {
	var cut modelCut
	s.w.cluster.change(func() { cut = s.w.cluster.cuts[id] })
	if want := s.w.cluster.keysAt(cut.number, ""); !maps.Equal(s.keys, want) && !s.isTampered {
		s.w.t.Errorf("at number %d the standby has\n%v, want\n%v\n%s", cut.number, s.keys, want, &s.log)
	}
	for hash, e := range cut.responses { // a repeated step may take a later file with the same number, which lacks the expired ones
		if !s.responses[hash] && time.Since(cut.at) < time.Duration(e.ttl)*time.Millisecond {
			s.w.t.Errorf("at number %d the standby lacks the idempotency key %s", cut.number, hash)
		}
	}
}

func (s *standby) PromoteStandby(_ context.Context, at string, p api.Promotion) (api.Standby, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch counts := s.counts(); {
	case !isAt(s.status.Applied, at) || s.status.Applying != nil:
		return api.Standby{}, api.ErrConflict
	case s.status.State == api.StandbyFollowing && !p.Force && (counts.Keys != p.Keys || counts.Bytes != p.Bytes):
		return api.Standby{}, api.ErrConditionFailed
	case p.DryRun:
		return s.status, nil
	case s.cutSeals > 0:
		s.cutSeals--
		s.status.State = api.StandbyPromoting
		return api.Standby{}, api.ErrUnavailable
	}
	s.status.State, s.promotion = api.StandbyPromoted, p
	return s.status, nil
}

func (s *standby) config() archive.StandbyConfig {
	from := s.target
	if from == nil {
		from = s.w.target
	}
	return archive.StandbyConfig{Cluster: s, Target: from, Key: s.w.key, Logger: slog.New(slog.NewTextHandler(&s.log, nil))}
}

// follow starts a follower. Its end is also a kill.
func (s *standby) follow() *process {
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{cancel: cancel, ended: make(chan struct{})}
	cfg := s.config()
	go func() {
		defer close(p.ended)
		p.err = archive.RunStandby(ctx, cfg, time.Minute)
	}()
	s.w.pass(100 * time.Millisecond)
	return p
}

func (p *process) kill() {
	p.cancel()
	<-p.ended
}

func (s *standby) promote(opts archive.PromoteOptions) (archive.Promoted, error) {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Minute)
	defer cancel()
	return archive.Promote(ctx, s.config(), opts)
}

// promotesToLatest requires that a promotion gives what a restore of the latest restore point does.
func (s *standby) promotesToLatest(opts archive.PromoteOptions) {
	t := s.w.t
	t.Helper()
	result, err := s.promote(opts)
	if err != nil {
		t.Fatalf("promote: %v\n%s", err, &s.log)
	}
	m, file, err := s.w.extract(archive.When{})
	want, r, unread := readBackup(file)
	if err := errors.Join(err, unread); err != nil {
		t.Fatalf("extract: %v", err)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	var tokens []string
	for _, token := range s.promotion.Tokens {
		tokens = append(tokens, token.Hash)
	}
	sameVersion := func(a, b entry) bool { return a.version == b.version }
	if s.status.State != api.StandbyPromoted || !maps.EqualFunc(s.keys, want.keys, sameVersion) || !slices.Equal(tokens, want.tokens) {
		t.Fatalf("the standby is %s with %v and the tokens %v, want %v and %v\n%s", s.status.State, s.keys, tokens, want.keys, want.tokens, &s.log)
	}
	if !result.At.Time.Equal(m.Time) || s.promotion.HighestVersion != r.Manifest.HighestVersion || !s.promotion.Created.Equal(r.Header.Created) {
		t.Fatalf("promoted %v with %+v, want %s with version %d at %v", result.At, s.promotion, m.Name, r.Manifest.HighestVersion, r.Header.Created)
	}
}

// TestStandbyAgainstModel runs followers beside the writes and faults of TestMomentsAgainstModel. Followers are killed, steps break, and
// two followers race. The standby must have the keys of the source's cut after each step, and a promotion must equal a restore.
func TestStandbyAgainstModel(t *testing.T) {
	if checks := flag.Lookup("rapid.checks"); checks.Value.String() == checks.DefValue {
		checks.Value.Set("15")
	}
	seed.Check(t, func(t *rapid.T) {
		rapid.SyncTest(t, func(t *rapid.T) {
			w := newWorld(t)
			defer w.stop()
			w.FullEvery = rapid.SampledFrom([]time.Duration{20 * time.Second, time.Hour}).Draw(t, "full every")
			w.MaxLag = 10 * time.Second // after which a follower passes a gap
			w.start()
			w.work(1)
			s := w.newStandby()
			s.stepTime = rapid.SampledFrom([]time.Duration{0, 700 * time.Millisecond}).Draw(t, "time of a step")
			followers := []*process{s.follow()}
			defer func() {
				for _, p := range followers {
					p.kill()
				}
			}()
			for step := range 40 {
				w.randomWrites(t, step)
				w.randomFault(t)
				followers = s.randomFault(t, followers)
				w.pass(time.Duration(rapid.IntRange(1, 4000).Draw(t, "pause")) * time.Millisecond)
			}
			w.cluster.change(func() { w.cluster.refusal, w.cluster.breaks = nil, map[bool]int{} })
			w.target.change(func() { w.target.full, w.target.unreachable = nil, nil })
			w.pass(time.Duration(rapid.IntRange(0, 40).Draw(t, "seconds until the disaster")) * time.Second)
			w.stop()
			s.change(func() { s.refusal, s.cutSteps = nil, 0 })
			if _, _, err := w.extract(archive.When{}); errors.Is(err, archive.ErrNoMoment) {
				w.start() // a restore refuses "latest" too, so there is nothing to compare with yet
				w.pass(time.Minute)
				w.stop()
			}
			s.promotesToLatest(archive.PromoteOptions{})
			w.pass(time.Minute)
			for _, p := range followers {
				if !p.hasEnded() || p.err != nil {
					t.Fatalf("a follower has not ended with nil after the promotion: %v\n%s", p.exit(), &s.log)
				}
			}
		})
	})
}

func (p *process) hasEnded() bool {
	select {
	case <-p.ended:
		return true
	default:
		return false
	}
}

// randomFault returns the followers that run afterwards.
func (s *standby) randomFault(t *rapid.T, followers []*process) []*process {
	for _, p := range followers {
		if p.hasEnded() {
			t.Fatalf("a follower has ended: %v\n%s", p.err, &s.log)
		}
	}
	switch rapid.SampledFrom([]string{"none", "none", "mend", "start", "start", "kill", "cut", "full"}).Draw(t, "fault of the standby") {
	case "mend":
		s.change(func() { s.refusal = nil })
	case "start":
		if len(followers) < 2 {
			return append(followers, s.follow())
		}
	case "kill":
		if len(followers) > 0 {
			followers[0].kill()
			return followers[1:]
		}
	case "cut":
		s.change(func() { s.cutSteps++ })
	case "full":
		s.change(func() { s.refusal = fmt.Errorf("%w: the model says so", api.ErrDiskFull) })
	}
	return followers
}
