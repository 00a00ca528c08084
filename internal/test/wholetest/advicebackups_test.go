//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"io"
	"maps"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/routine"
)

// single completes the cases for a cluster of one node.
func single(cases ...adviceCase) []adviceCase {
	for i := range cases {
		cases[i].zones, cases[i].replicas = "-", 1
	}
	return cases
}

func adviceAboutArchives() []adviceCase {
	return single(
		adviceCase{name: "the archiver has stopped", codes: []string{"archive_behind"}, cause: stopArchiver},
		adviceCase{name: "the target of the archive fails", codes: []string{"archive_failing"}, cause: breakTarget},
		adviceCase{name: "a restore was interrupted", codes: []string{"restoring"}, cause: interruptRestore},
	)
}

func stopArchiver(a *adviser) {
	kept := a.newArchive()
	kept.start()()
	a.remedies[`Check that "ringkv archive run" is running`] = func() { a.run(kept.start()) }
}

// fullTarget also refuses new files while its bucket is gone.
type fullTarget struct {
	failingBucket
}

func (t *fullTarget) Put(ctx context.Context, name string, r io.Reader, estimate int64) error {
	if t.gone.Load() {
		return errBucketGone
	}
	return t.Target.Put(ctx, name, r, estimate)
}

func breakTarget(a *adviser) {
	kept := a.newArchive()
	target := &fullTarget{failingBucket{Target: kept.target}}
	kept.target = target
	a.run(kept.start())
	target.gone.Store(true)
	a.write()
	a.remedies[`Fix the error in the log of "ringkv archive run"`] = func() { target.gone.Store(false) }
}

// moveToNewSite starts another cluster of one node. The operator reads its health from now on.
func (a *adviser) moveToNewSite() {
	a.world = a.newSite(1, 1, a.shape.partitions)
	a.run(a.end)
}

func interruptRestore(a *adviser) {
	file, err := readAll(a.operator().Backup(a.within(time.Minute), ""))
	a.must(err)
	a.moveToNewSite()
	cut := io.MultiReader(bytes.NewReader(file[:len(file)-10]), stall(func() { time.Sleep(5 * time.Second) }))
	if _, err := a.at().admin.Restore(a.within(3*time.Second), cut); err == nil {
		a.fail("a part of a backup was restored")
	}
	a.remedies["run it again with the same backup"] = func() {
		_, err := a.at().admin.Restore(a.within(time.Minute), bytes.NewReader(file))
		a.must(err)
	}
}

// sites are a source and its standby. The adviser begins at the standby, which has all writes.
type sites struct {
	source, standby            *world
	archive                    *siteArchive
	bucket                     *failingBucket
	stopArchiver, stopFollower func()
}

func (a *adviser) addStandby() *sites {
	s := &sites{source: a.world, archive: a.newArchive()}
	s.stopArchiver = s.archive.start()
	a.run(s.stopArchiver)
	a.moveToNewSite()
	s.standby, s.bucket = a.world, &failingBucket{Target: s.archive.target}
	s.archive.target = s.bucket
	s.stopFollower = a.world.follow(s.archive, a.operator())
	a.run(s.stopFollower)
	a.awaitStandby()
	a.remedies[`Start "ringkv archive run" with a new target`] = func() { a.run(a.newArchive().start()) }
	return s
}

func (s *sites) loseSource() {
	s.stopArchiver()
	s.source.loseSite()
}

// promoteAsTold runs "ringkv standby promote". If that is refused, it does what the error says.
func (s *sites) promoteAsTold() {
	w := s.standby
	cfg := s.archive.config(w, w.operator())
	_, err := archive.Promote(w.within(5*time.Minute), cfg, archive.PromoteOptions{})
	if err != nil && strings.Contains(err.Error(), "--without-archive") {
		cfg.Target = nil
		_, err = archive.Promote(w.within(5*time.Minute), cfg, archive.PromoteOptions{WithoutArchive: true})
	}
	if err != nil {
		w.fail("promote: %v", err)
	}
}

const promoteIfLost = `stop its clients and run "ringkv standby promote"`

func adviceAboutStandbys() []adviceCase {
	const noArchive = "archive_behind" // after a promotion
	sourceRuns := []string{"If the source is lost", "If the source and its archive are lost"}
	return single(
		adviceCase{name: "a standby has lost its source", codes: []string{"standby_behind", noArchive}, cause: func(a *adviser) {
			s := a.addStandby()
			s.loseSource()
			a.remedies[promoteIfLost] = s.promoteAsTold
		}},
		adviceCase{name: "a standby has lost its source and the archive", codes: []string{"standby_failing", noArchive}, cause: func(a *adviser) {
			s := a.addStandby()
			s.loseSource()
			s.bucket.gone.Store(true)
			a.remedies[promoteIfLost] = s.promoteAsTold
		}},
		adviceCase{name: "a switchover stalls, seen at the standby", codes: []string{"standby_failing", noArchive}, cause: stallSwitchover, skips: sourceRuns},
		adviceCase{name: "a switchover stalls, seen at the source", codes: []string{"suspended", noArchive}, cause: func(a *adviser) {
			source := a.world
			stallSwitchover(a)
			a.world = source
		}},
		adviceCase{name: "the follower has stopped", codes: []string{"standby_behind"}, cause: stopFollower, skips: sourceRuns},
		adviceCase{name: "a promotion was interrupted", codes: []string{"standby_promoting", noArchive}, cause: interruptPromotion},
		adviceCase{name: "an undo was interrupted", codes: []string{"standby_undoing"}, cause: interruptUndo, skips: sourceRuns},
	)
}

func stallSwitchover(a *adviser) {
	s := a.addStandby()
	a.world = s.source
	a.write() // the standby lacks these writes when the source is suspended
	_, err := s.source.operator().BeginSwitchover(a.within(patience))
	a.must(err)
	a.world = s.standby
	a.remedies[`"ringkv switchover"`] = func() {
		a.world = s.standby
		a.switchOver(s.archive)
	}
}

// returnToSource requires that the standby is ready again. Only the source can show the writes.
func (a *adviser) returnToSource(s *sites) {
	a.run(a.world.follow(s.archive, a.operator()))
	a.awaitStandby()
	a.awaitNoProblem()
	a.world = s.source
}

func stopFollower(a *adviser) {
	s := a.addStandby()
	s.stopFollower()
	a.remedies[`check that "ringkv standby run" is running`] = func() { a.returnToSource(s) }
}

func interruptPromotion(a *adviser) {
	s := a.addStandby()
	s.loseSource()
	s.stopFollower()
	promote := func(ctx context.Context, c archive.StandbyCluster) {
		_, _ = archive.Promote(ctx, s.archive.config(s.standby, c), archive.PromoteOptions{})
	}
	for delay := time.Duration(0); a.interrupt(delay, promote).State == api.StandbyFollowing && !a.failed(); delay += time.Millisecond {
		a.event("the promotion had not begun after %v", delay)
	}
	a.remedies[`If "ringkv standby promote" or "ringkv switchover" has ended, run it again`] = s.promoteAsTold
}

func interruptUndo(a *adviser) {
	s := a.addStandby()
	s.stopFollower()
	own, err := a.at().admin.Cluster(a.within(time.Minute))
	a.must(err)
	undo := func(ctx context.Context, c archive.StandbyCluster) {
		noticed, _ := c.(*noticedCluster)
		routine.Signal(noticed.sent)
		_ = noticed.GiveUpStandby(ctx, own.ClusterID)
	}
	// The other partitions follow the first after one fsync. A loss of power keeps a random part of what is not synced, so it may keep all.
	for delay, attempts := time.Duration(0), 0; attempts < 100 && !a.failed(); attempts++ {
		state := a.interrupt(delay, undo).State
		if state == api.StandbyUndoing {
			break
		}
		a.event("the standby was %s after %v", state, delay)
		if state == api.StandbyFollowing {
			delay += time.Millisecond
			continue
		}
		stopFollower := a.world.follow(s.archive, a.operator())
		a.awaitStandby()
		stopFollower()
		delay -= time.Millisecond
	}
	atSource := maps.Clone(a.written)
	a.remedies[`if "ringkv restore --undo" has ended, run it again`] = func() {
		a.must(a.at().admin.GiveUpRestore(a.within(time.Minute)))
		for key := range a.written { // a partition whose undo was complete has taken writes, and a new standby needs an empty cluster
			if _, ok := atSource[key]; !ok {
				a.must(a.at().admin.Delete(a.within(time.Minute), key))
			}
		}
		a.written = atSource
		a.returnToSource(s)
	}
}

func adviceAboutGroups() []adviceCase {
	return single(
		adviceCase{name: "the workers of a group have stopped", codes: []string{"group_behind"}, cause: stopWorkers},
		adviceCase{name: "a group is abandoned", codes: []string{"group_behind"}, cause: abandonGroup, skips: []string{"Check that the group's workers"}},
		adviceCase{name: "a backup has a missing entry", codes: []string{"group_stopped"}, cause: loseEntry},
		adviceCase{
			name: "an entry is gone for good", codes: []string{"group_stopped"}, cause: loseEntry,
			skips: []string{"If a backup has", "If a journal has changed"},
		},
	)
}

var advisedGroup = client.Group{
	Journals: "j/", Positions: "at/", Effects: []string{"handled"}, MaxLag: groupMaxLag, OnProblem: func(client.JournalProblem) {},
}

// startWorker starts a worker that counts entries in the key "handled".
func (a *adviser) startWorker() (stop func()) {
	c := a.operator()
	return routine.Start(a.t.Context(), func(ctx context.Context) {
		_ = c.Consume(ctx, advisedGroup, func(_ context.Context, tx *client.Tx, _ client.GroupEntry) error {
			tx.Add("handled", 1)
			return nil
		})
	})
}

// appendEntry appends an entry, which must take effect once by the end of the case.
func (a *adviser) appendEntry() {
	result, err := a.at().admin.Transact(a.within(patience), client.NewTxn().Append("j/{1}", nil))
	a.must(err)
	a.written["handled"] = string(result.Results[0].Value)
	a.pass(5 * time.Second)
}

func stopWorkers(a *adviser) {
	stop := a.startWorker()
	a.appendEntry()
	stop()
	a.appendEntry()
	a.remedies["Start them if not"] = func() { a.run(a.startWorker()) }
}

func abandonGroup(a *adviser) {
	stop := a.startWorker()
	a.appendEntry()
	stop()
	a.remedies["will never run again"] = func() { a.must(a.at().admin.DeleteGroup(a.within(patience), advisedGroup.Positions)) }
}

// loseEntry deletes the second of three entries before the group has handled it.
func loseEntry(a *adviser) {
	c := a.at().admin
	stop := a.startWorker()
	a.appendEntry()
	stop()
	a.appendEntry()
	a.appendEntry()
	file, err := readAll(c.Backup(a.within(time.Minute), ""))
	a.must(err)
	a.must(c.Delete(a.within(patience), client.EntryKey("j/{1}", 2)))
	a.run(a.startWorker())
	a.remedies["restore them"] = func() {
		_, err := c.ImportBackup(a.within(time.Minute), bytes.NewReader(file), advisedGroup.Journals, "")
		a.must(err)
	}
	a.remedies["pass over them"] = func() {
		status, err := c.JournalStatus(a.within(patience), advisedGroup, "{1}")
		a.must(err)
		a.must(c.Resume(a.within(patience), advisedGroup, status, client.JournalPosition{Number: 2}))
		a.written["handled"] = "2"
	}
}
