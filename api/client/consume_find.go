package client

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

// A worker finds the journals with new entries by a watch, and by scans for what the watch has not shown.

const (
	// scanInterval is the time between periodic scans. It grows to scanShare times the duration of the last scan.
	scanInterval = 10 * time.Minute
	scanShare    = 50
	// A scan sorts up to sortedJournals at a time, which it has found within sortingTime.
	sortedJournals = 16_000
	sortingTime    = 500 * time.Millisecond
	// recheckInterval is the time between two looks at some of the journals that have stopped.
	recheckInterval = 5 * time.Second
)

// scanRequest says why a worker scans. The zero value is no request.
type scanRequest struct {
	since    time.Time // what the scan finds has waited at least since then
	takeover bool      // it may have waited much longer: the worker has gained journals, or its watch has missed events
}

// watchJournals wakes the journals that change. It requests a scan for the changes before its watch began.
func (w *worker) watchJournals(ctx context.Context) error {
	watch, err := w.c.Watch(ctx, w.group.Journals)
	if err != nil {
		return err
	}
	defer watch.Close()
	w.requestScan(true)
	w.journalsWatch.Store(watch)
	defer w.journalsWatch.Store(nil)
	var last Event // of a counter
	for {
		change, err := watch.Next(ctx)
		if err != nil {
			return err
		}
		name, _, below := strings.Cut(strings.TrimPrefix(change.Key, w.group.Journals), "/")
		number := entryNumber(w.group.Journals+name, change.Key)
		switch {
		case name == "" && !below || !w.members.owns(name):
		case !below:
			last = change
			number, _ = strconv.ParseInt(string(change.Value), 10, 64) // the turn reports a counter that is gone or no number
			w.wake(name, number)
		case change.Kind != EventPut: // a trim matters only to a journal that is due anyway
		case number == 0 || name == "" || w.c.checkJournalKey(w.group.Journals+name) != nil:
			w.reportOnce(*invalidJournal(name+"/", w.group.notAJournal(change.Key)))
			if w.c.isEntryKey(change.Key) {
				w.wake(name+"/", 0)
			}
		case change.Version != last.Version || w.group.Journals+name != last.Key: // otherwise the counter has woken the journal
			w.wake(name, number)
		}
	}
}

// wake makes a journal due that has entries up to a number. If the queue is full, it leaves the journal to a scan.
func (w *worker) wake(name string, number int64) {
	if !w.queue.add(name, number) {
		w.requestScan(false)
	}
}

// recheckStopped notices repairs that no watch shows, such as a position that an operator has written.
func (w *worker) recheckStopped(ctx context.Context) error {
	for routine.Sleep(ctx, recheckInterval) {
		for _, name := range w.queue.someStopped(mostSharing) {
			w.queue.add(name, 0)
		}
	}
	return ctx.Err()
}

func (w *worker) requestScan(takeover bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.requestScanLocked(takeover)
}

func (w *worker) requestScanLocked(takeover bool) {
	takeover = takeover || w.requested.takeover
	w.requested = scanRequest{since: cmp.Or(w.requested.since, time.Now()), takeover: takeover}
	routine.Signal(w.scanDue)
}

// scanWhenDue scans on request, and periodically.
func (w *worker) scanWhenDue(ctx context.Context) error {
	for interval := scanInterval; ; {
		select {
		case <-w.scanDue:
		case <-time.After(interval):
		case <-ctx.Done():
			return ctx.Err()
		}
		request, ready := w.switchScan()
		if !ready { // watchGroup or noteDefinition requests the scan again
			continue
		}
		began := time.Now()
		if err := w.scan(ctx, request); err != nil {
			return err
		}
		interval = max(scanInterval, scanShare*time.Since(began))
		w.mu.Lock()
		w.during = scanRequest{}
		w.mu.Unlock()
	}
}

// switchScan returns the request for the scan that begins, unless the members are not known yet, or the group is starting.
func (w *worker) switchScan() (_ scanRequest, ready bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	ready = w.view != "" && w.scanned != 0
	if ready {
		w.during, w.requested = w.requested, scanRequest{}
	}
	return w.during, ready
}

// scan makes each journal of this worker due whose position is not at its last entry. After an error that may pass it continues
// where it was: under a token's limit, a scan that began anew might never reach the last journals.
func (w *worker) scan(ctx context.Context, request scanRequest) error {
	w.reporting.Lock()
	clear(w.reported)
	w.reporting.Unlock()
	advanced := time.Now()
	s := &groupScan{c: w.c, group: w.group}
	found := make(chan foundJournal, mostSharing)
	var sorter sync.WaitGroup
	sorter.Go(func() { w.addSorted(found, request) })
	defer sorter.Wait()
	defer close(found)
	largest, _ := ring.New(ring.MaxPartitions) // that number is valid
	s.visit = func(journal JournalStatus) error {
		if (isFolder(journal.Name) || !journal.settled()) && w.members.owns(journal.Name) {
			key := w.c.space.full(w.group.Journals + journal.Name)
			found <- foundJournal{journal.Name, journal.Last, largest.Partition([]byte(key))}
		}
		advanced = time.Now()
		return nil
	}
	return outlastScan(ctx, &advanced, w.report, s.run)
}

// foundJournal is one that a scan has found, but not yet made due.
type foundJournal struct {
	name      string
	last      int64
	partition ring.PartitionID // among ring.MaxPartitions, whose order holds for all rings
}

// addSorted makes journals due in the order of their partitions, until found is closed. The turns that run at one time then share their
// reads and log writes.
func (w *worker) addSorted(found <-chan foundJournal, request scanRequest) {
	for first := range found {
		some := appendFound([]foundJournal{first}, found)
		slices.SortStableFunc(some, func(a, b foundJournal) int { return cmp.Compare(a.partition, b.partition) })
		for _, j := range some {
			w.queue.addWhenRoom(j.name, j.last, request)
		}
	}
}

// appendFound appends the journals that are sorted together.
func appendFound(some []foundJournal, found <-chan foundJournal) []foundJournal {
	for over := time.After(sortingTime); len(some) < sortedJournals; {
		select {
		case j, open := <-found:
			if !open {
				return some
			}
			some = append(some, j)
		case <-over:
			return some
		}
	}
	return some
}

// outlastScan is outlast. It reports the error once stallTime has passed since the scan has last advanced.
func outlastScan(ctx context.Context, advanced *time.Time, report func(JournalProblem), scan func(context.Context) error) error {
	return outlast(ctx, func(ctx context.Context) error {
		err := scan(ctx)
		if mayPass(err) && ctx.Err() == nil && time.Since(*advanced) >= stallTime {
			*advanced = time.Now()
			report(problemOfAll(fmt.Errorf("the scan for journals keeps failing: %w", err)))
		}
		return err
	})
}
