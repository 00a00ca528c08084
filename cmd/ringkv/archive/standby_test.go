package archive_test

import (
	"errors"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
)

// withStandby plays with an archiver, and with a standby that is up to date and has no follower.
func withStandby(t *testing.T, play func(*testing.T, *world, *standby)) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(3)
		s := w.newStandby()
		p := s.follow()
		w.work(10)
		w.pass(2 * time.Second)
		p.kill()
		s.isCurrent()
		play(t, w, s)
	})
}

func (s *standby) isCurrent() {
	s.w.t.Helper()
	want := s.w.restore(archive.When{})
	s.change(func() {
		if s.status.Applying != nil || !maps.Equal(s.keys, s.w.cluster.keysAt(want.number, "")) {
			s.w.t.Fatalf("the standby is not up to date: %+v\n%s", s.status, &s.log)
		}
	})
}

// followsFor runs a follower, which must not end meanwhile.
func (s *standby) followsFor(d time.Duration) {
	s.w.t.Helper()
	p := s.follow()
	defer p.kill()
	if s.w.pass(d); p.hasEnded() {
		s.w.t.Fatalf("the follower has ended: %v\n%s", p.err, &s.log)
	}
}

// followerFails requires that a follower ends with an error.
func (s *standby) followerFails(want error, text string) {
	s.w.t.Helper()
	p := s.follow()
	defer p.kill()
	if s.w.pass(3 * time.Minute); !errors.Is(p.exit(), want) || !strings.Contains(p.exit().Error(), text) {
		s.w.t.Fatalf("the follower: %v; want %v with %q\n%s", p.exit(), want, text, &s.log)
	}
}

// promotionFails requires that a promotion is refused, and seals nothing.
func (s *standby) promotionFails(opts archive.PromoteOptions, want error, text string) {
	s.w.t.Helper()
	if _, err := s.promote(opts); err == nil || want != nil && !errors.Is(err, want) || !strings.Contains(err.Error(), text) {
		s.w.t.Fatalf("the promotion: %v; want %v with %q\n%s", err, want, text, &s.log)
	}
	if s.status.State == api.StandbyPromoting || s.status.State == api.StandbyPromoted {
		s.w.t.Fatalf("the standby is %s after a refusal", s.status.State)
	}
}

// loseChangeLogs makes the source lose its change logs while the archiver is stopped. Meanwhile it deletes a key.
func (w *world) loseChangeLogs(tooOld bool) {
	w.stop()
	w.cluster.delete("first")
	w.cluster.put("during", "the outage", 0)
	w.cluster.change(func() { w.cluster.tooOld = tooOld })
	w.cluster.trim(0, 1, 2, 3)
	w.start()
	w.pass(w.Interval)
}

func (w *world) remove(names ...string) {
	w.target.change(func() {
		for _, name := range names {
			delete(w.target.files, name)
		}
	})
}

func (w *world) cutShort(name string) {
	w.target.change(func() { w.target.files[name] = w.target.files[name][:len(w.target.files[name])-5] })
}

func TestStandbyLosesKeysThatWereDeletedOutOfSight(t *testing.T) {
	for name, tooOld := range map[string]bool{"whole partitions": false, "gap": true} {
		t.Run(name, func(t *testing.T) {
			withStandby(t, func(t *testing.T, w *world, s *standby) {
				w.loseChangeLogs(tooOld)
				w.work(2)
				s.cutSteps = 2
				s.followsFor(2 * w.MaxLag)
				s.isCurrent()
				if passed := strings.Contains(s.log.String(), "all its keys are loaded"); passed != tooOld {
					t.Errorf("a gap was passed: %t\n%s", passed, &s.log)
				}
			})
		})
	}
}

func TestStandbyPassesDamageByALaterBackup(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		w.work(2)
		changes := w.target.names(".changes")
		w.cutShort(changes[len(changes)-2])
		s.followerFails(backupfile.ErrCut, "move it out of the archive")
		w.loseChangeLogs(true)
		s.followsFor(3 * w.MaxLag)
		s.isCurrent()
	})
}

func TestIdleSourceRenewsTheStandby(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		records := s.records
		s.followsFor(10 * time.Minute)
		if age := time.Since(s.status.Applied.Time); age > w.MaxLag/2+2*w.Interval || s.records != records || s.maxLag != time.Minute {
			t.Errorf("the age is %v of at most %v, after %d more records", age, s.maxLag, s.records-records)
		}
	})
}

func TestPromotionTakesTheNewestRestorePoint(t *testing.T) {
	for name, prepare := range map[string]func(*world){
		"steps are left": func(w *world) { w.work(5) },
		"a token has changed, but no number": func(w *world) {
			w.cluster.change(func() { w.cluster.tokens = []string{"new"} })
			w.pass(w.Interval)
		},
		"a gap": func(w *world) { w.loseChangeLogs(true); w.work(2) },
		"a full backup is last": func(w *world) {
			known := w.target.names(".changes")
			w.loseChangeLogs(true)
			w.stop()
			w.remove(w.target.names(".changes")[len(known):]...)
		},
		"the clock went back by days": func(w *world) {
			w.skew.Store(int64(-72 * time.Hour))
			w.work(2)
		},
	} {
		t.Run(name, func(t *testing.T) {
			withStandby(t, func(t *testing.T, w *world, s *standby) {
				prepare(w)
				w.stop()
				s.promotesToLatest(archive.PromoteOptions{})
				w.isCurrent()
			})
		})
	}
}

// The source was lost during the full backup that should have closed a gap.
func TestPromotionBeforeAGapThatNothingCloses(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		before := s.status.Applied.Time
		w.cluster.change(func() { w.cluster.fullTime = time.Hour })
		w.loseChangeLogs(true)
		w.work(3)
		w.stop()
		result, err := s.promote(archive.PromoteOptions{})
		if err != nil || !result.At.Time.Equal(before) || result.Unloadable == nil {
			t.Errorf("promoted at %v, want %v: %v\n%s", result.At.Time, before, err, &s.log)
		}
	})
}

func TestPromotionReadsNoFullBackup(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		w.work(2)
		w.stop()
		steps := s.steps
		w.target.unreadable = map[string]error{w.target.names(".backup")[0]: errors.New("a promotion must not read this")}
		s.promotesToLatest(archive.PromoteOptions{})
		if s.steps != steps+2 {
			t.Errorf("%d steps, want 2", s.steps-steps)
		}
	})
}

func TestPromotionAsksAndRehearses(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		no := errors.New("no")
		s.promotionFails(archive.PromoteOptions{Confirm: func(archive.Promoted) error { return no }}, no, "")
		if _, err := s.promote(archive.PromoteOptions{DryRun: true}); err != nil || s.status.State != api.StandbyFollowing {
			t.Fatalf("after a dry run the standby is %s: %v", s.status.State, err)
		}
		s.promotesToLatest(archive.PromoteOptions{Confirm: func(archive.Promoted) error {
			w.work(3) // while the operator thinks
			return nil
		}})
		if result, err := s.promote(archive.PromoteOptions{}); err != nil || !result.Already {
			t.Errorf("a second promotion: %+v, %v", result, err)
		}
	})
}

func TestInterruptedPromotionKeepsItsRestorePoint(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		s.cutSeals = 1000 // more than the command retries
		if _, err := s.promote(archive.PromoteOptions{}); !errors.Is(err, api.ErrUnavailable) {
			t.Fatal(err)
		}
		s.cutSeals = 0
		sealed := s.status.Applied.Time
		w.work(3)
		s.followsFor(time.Minute)
		if _, err := s.promote(archive.PromoteOptions{Suspension: "other"}); err == nil || s.status.State != api.StandbyPromoting {
			t.Errorf("a failover has passed as a switchover: %v", err)
		}
		if result, err := s.promote(archive.PromoteOptions{}); err != nil || !result.At.Time.Equal(sealed) {
			t.Errorf("promoted at %v, want %v: %v", result.At.Time, sealed, err)
		}
	})
}

func TestCountsThatDiffer(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		s.isTampered = true
		s.keys["stray"] = entry{value: "x"}
		s.followsFor(time.Second)
		if !strings.Contains(s.problem, "but the source had") {
			t.Errorf("health has %q", s.problem)
		}
		s.promotionFails(archive.PromoteOptions{DryRun: true}, api.ErrConditionFailed, "--force")
		s.promotionFails(archive.PromoteOptions{}, api.ErrConditionFailed, "--force")

		p := s.follow()
		s.change(func() { delete(s.keys, "stray") })
		w.pass(70 * time.Second)
		if p.kill(); s.problem != "" {
			t.Errorf("health still has %q", s.problem)
		}
		s.keys["stray"] = entry{value: "x"}
		if _, err := s.promote(archive.PromoteOptions{Force: true}); err != nil || !strings.Contains(s.log.String(), "differs") {
			t.Errorf("with --force: %v\n%s", err, &s.log)
		}
	})
}

func TestStandbyOutlastsItsArchive(t *testing.T) {
	for name, c := range map[string]struct {
		lose       func(*world)
		want       error
		withTokens bool
	}{
		"its restore point is pruned": {want: archive.ErrStandbyLost, lose: func(w *world) {
			old := slices.Concat(w.target.names(".changes"), w.target.names(".backup"))
			w.loseChangeLogs(true)
			w.remove(old...)
		}},
		"the archive is new": {want: archive.ErrStandbyLost, lose: func(w *world) {
			w.stop()
			w.remove(w.target.names("")...)
			w.pass(time.Second)
			w.start()
			w.work(2)
		}},
		"the archive is gone": {want: archive.ErrNoArchive, lose: func(w *world) {
			w.stop()
			w.remove(w.target.names("")...)
		}},
		"the next file is damaged": {want: backupfile.ErrCut, withTokens: true, lose: func(w *world) {
			w.work(1)
			w.cutShort(slices.Max(w.target.names(".changes")))
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withStandby(t, func(t *testing.T, w *world, s *standby) {
				w.cluster.change(func() { w.cluster.tokens = []string{"app"} })
				s.followsFor(5 * time.Second)
				keys, at := maps.Clone(s.keys), s.status.Applied.Time
				c.lose(w)
				w.stop()
				s.followerFails(c.want, "")
				s.promotionFails(archive.PromoteOptions{}, c.want, "--force promotes the standby as it is")
				result, err := s.promote(archive.PromoteOptions{Force: true})
				if err != nil || !result.At.Time.Equal(at) || !maps.Equal(s.keys, keys) || len(s.promotion.Tokens) > 0 != c.withTokens {
					t.Errorf("with --force: %+v, %v, with the tokens %v\n%s", result, err, s.promotion.Tokens, &s.log)
				}
			})
		})
	}
}

// The standby has a mix of two restore points, so not even --force may promote it.
func TestAnnouncedFileIsGone(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		w.work(1)
		w.stop()
		s.cutSteps = 1000 // more than the command retries
		s.promotionFails(archive.PromoteOptions{}, api.ErrUnavailable, "")
		s.promotionFails(archive.PromoteOptions{WithoutArchive: true, Force: true}, nil, "half loaded")
		w.remove(slices.Max(w.target.names(".changes")))
		s.followerFails(archive.ErrStandbyLost, "partly loaded")
		s.promotionFails(archive.PromoteOptions{Force: true}, archive.ErrStandbyLost, "partly loaded")
	})
}

func TestStandbyRefusesOtherArchives(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		w.stop()
		w.cluster, w.target = newCluster("other"), &memory{files: map[string][]byte{}}
		w.start()
		w.work(20)
		steps := s.steps
		s.maxLag = time.Hour
		s.followerFails(archive.ErrOtherSource, "of cluster shop")
		s.promotionFails(archive.PromoteOptions{Force: true}, archive.ErrOtherSource, "")
		if s.steps != steps || s.maxLag != time.Hour {
			t.Error("the standby was changed")
		}
	})
}

func TestOnlyAnEmptyClusterBecomesAStandby(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, _ *standby) {
		used := w.newStandby()
		used.keys["own"] = entry{}
		used.followerFails(archive.ErrNoStandby, "without keys")
		used.promotionFails(archive.PromoteOptions{Force: true}, archive.ErrNoStandby, "")
		source := w.newStandby()
		source.id = w.cluster.id
		source.followerFails(archive.ErrNoStandby, "it is the source")
	})
}

func TestFollowerEndsAfterAnUndo(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		p := s.follow()
		defer p.kill()
		s.change(func() { s.status, s.keys = api.Standby{State: api.StandbyNone}, map[string]entry{} })
		if w.pass(time.Minute); !errors.Is(p.exit(), archive.ErrGivenUp) || len(s.keys) > 0 {
			t.Errorf("the follower: %v, and the standby has %d keys", p.exit(), len(s.keys))
		}
	})
}

// The keys that an interrupted undo has left may be the only copy.
func TestFollowerAdvisesToFinishAnUndoOnlyIfThereIsAnotherCopy(t *testing.T) {
	withStandby(t, func(_ *testing.T, _ *world, s *standby) {
		s.change(func() { s.status.State = api.StandbyUndoing })
		s.followerFails(archive.ErrGivenUp, `with "ringkv salvage". Otherwise let "ringkv restore --undo" finish`)
	})
}

func TestStandbyOfAnEndedArchive(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		w.work(2)
		w.cluster.change(func() { w.cluster.restore++ })
		w.pass(time.Minute)
		s.followerFails(archive.ErrEnded, "The standby stays")
		s.isCurrent()
		w.newStandby().followerFails(archive.ErrEnded, "nothing to follow")
		s.promotionFails(archive.PromoteOptions{Suspension: "any"}, archive.ErrEnded, "")
		s.promotesToLatest(archive.PromoteOptions{})
	})
}

// suspend sets the ID of the source's suspension, which takes a log entry. "" resumes it.
func (c *cluster) suspend(id string) {
	c.respond(0, time.Hour)
	c.change(func() { c.suspension = id })
}

func TestPlannedPromotion(t *testing.T) {
	t.Run("waits for its suspension", func(t *testing.T) {
		withStandby(t, func(t *testing.T, w *world, s *standby) {
			w.cluster.suspend("earlier")
			time.AfterFunc(20*time.Second, func() { w.cluster.suspend("") })
			time.AfterFunc(30*time.Second, func() { w.cluster.put("last", "write", 0) })
			time.AfterFunc(30*time.Second+time.Millisecond, func() { w.cluster.suspend("planned") })
			s.promotesToLatest(archive.PromoteOptions{Suspension: "planned"})
			w.isCurrent()
			if s.keys["last"].value != "write" {
				t.Errorf("the standby lacks the last write: %v", s.keys)
			}
		})
	})
	t.Run("refuses a source that was resumed", func(t *testing.T) {
		withStandby(t, func(t *testing.T, w *world, s *standby) {
			w.cluster.suspend("planned")
			w.pass(w.Interval)
			w.cluster.suspend("")
			w.work(1)
			s.promotionFails(archive.PromoteOptions{Suspension: "planned"}, archive.ErrResumed, "")
		})
	})
	t.Run("passes a gap", func(t *testing.T) {
		withStandby(t, func(t *testing.T, w *world, s *standby) {
			w.stop()
			w.cluster.suspend("planned")
			w.loseChangeLogs(true)
			time.AfterFunc(10*time.Second, w.running[0].cancel)
			s.promotesToLatest(archive.PromoteOptions{Suspension: "planned"})
			w.isCurrent()
		})
	})
}

// The disaster may take the archive too. Then the follower waits for a listing, and must still notice the promotion.
func TestFollowerWithoutArchiveEndsAfterAPromotion(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		running := s.follow()
		defer running.kill()
		w.stop()
		w.remove(w.target.names("")...)
		w.pass(3 * w.MaxLag)
		if _, err := s.promote(archive.PromoteOptions{Force: true}); err != nil {
			t.Fatal(err)
		}
		restarted := s.follow()
		defer restarted.kill()
		w.pass(10 * time.Second)
		for name, p := range map[string]*process{"running": running, "restarted": restarted} {
			if !p.hasEnded() || p.err != nil {
				t.Errorf("the %s follower: ended %t, with %v", name, p.hasEnded(), p.exit())
			}
		}
	})
}

// An idle source's files differ only in their tokens. If the last one is damaged, the one before it still has the revocation.
func TestForcedPromotionKeepsARevocation(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		w.cluster.change(func() { w.cluster.tokens = []string{"leaked"} })
		s.followsFor(5 * time.Second)
		w.cluster.change(func() { w.cluster.tokens = []string{"new"} })
		w.pass(w.MaxLag)
		w.stop()
		w.cutShort(slices.Max(w.target.names(".changes")))
		s.promotionFails(archive.PromoteOptions{}, backupfile.ErrCut, "--force")
		_, err := s.promote(archive.PromoteOptions{Force: true})
		if tokens := s.promotion.Tokens; err != nil || len(tokens) != 1 || tokens[0].Hash != "new" {
			t.Errorf("promoted with the tokens %v: %v\n%s", tokens, err, &s.log)
		}
	})
}

// Neither site serves clients during a switchover, so it must not wait for a late file as a follower does.
func TestSwitchoverPassesAGapAtOnce(t *testing.T) {
	withStandby(t, func(t *testing.T, w *world, s *standby) {
		w.loseChangeLogs(true)
		w.work(2)
		w.cluster.suspend("planned")
		began := time.Now()
		s.promotesToLatest(archive.PromoteOptions{Suspension: "planned"})
		if took := time.Since(began); took > 2*w.Interval {
			t.Errorf("the promotion has waited for %v", took)
		}
	})
}
