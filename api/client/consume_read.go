package client

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

const (
	// While at least leastSharing journals wait, up to mostSharing of them share their reads.
	leastSharing = 4
	mostSharing  = 64
	// shortBacklog is the most entries of a journal that a shared read gets. A longer backlog is worth a listing of its own.
	shortBacklog = 15
	// sharedReadTime limits each step of a shared read, so that an unavailable partition delays the other journals little. What it has read
	// is used for as long, so that the function is seldom called for an entry that another worker or an operator has passed.
	sharedReadTime = time.Second
)

// sharedRead reads what the next turns of several journals begin with, by two GetMany. The first of these turns runs it, and the others
// wait for it. It covers only the usual cases. For anything else, and after any error, a turn reads alone.
type sharedRead struct {
	names []string
	begun atomic.Bool

	done  chan struct{} // closed when what follows is set
	found map[string]*turnStart
	ended time.Time
}

// turnStart is what a shared read has found of one journal.
type turnStart struct {
	status JournalStatus
	view   *journalView // nil if the turn must list the entries

	definition definition // as it was after the status was read; zero if the turn must read it
}

// shareRead gives waiting journals one read. The mutex of their queue is held.
func shareRead(journals []*dueJournal) {
	read := &sharedRead{done: make(chan struct{})}
	for _, j := range journals {
		if j.read == nil && !isFolder(j.name) {
			j.read, j.woken = read, false
			read.names = append(read.names, j.name)
		}
	}
}

// startOf returns what the read has found of a journal, nil if nothing. The read may be nil.
func (r *sharedRead) startOf(ctx context.Context, w *worker, name string) *turnStart {
	if r == nil {
		return nil
	}
	if !r.begun.Swap(true) {
		d := w.readEntries(ctx, r.readStatuses(ctx, w))
		for _, start := range r.found {
			start.definition = d
		}
		r.ended = time.Now()
		close(r.done)
	}
	<-r.done
	if time.Since(r.ended) > sharedReadTime {
		return nil
	}
	return r.found[name]
}

// readStatuses fills r.found, and returns its elements whose entries are few.
func (r *sharedRead) readStatuses(ctx context.Context, w *worker) (short []*turnStart) {
	var keys []string
	for _, name := range r.names {
		keys = append(keys, w.group.statusKeys(name)...)
	}
	results := w.getBriefly(ctx, keys)
	r.found = make(map[string]*turnStart, len(r.names))
	for i, name := range r.names {
		counter, position, problem := results[3*i], results[3*i+1], results[3*i+2]
		status := w.c.journalStatus(&w.group, name, counter.Item, groupState{position.Item, problem.Item})
		if !counter.known() || !position.known() || !problem.known() || status.unstored {
			continue
		}
		r.found[name] = &turnStart{status: status}
		if status.Problem == nil && status.Last > 0 && status.Backlog() <= shortBacklog {
			short = append(short, r.found[name])
		}
	}
	return short
}

// readEntries gets the entries after the position up to the counter, and gives a view to each journal that has them all. It also returns
// the definition, which is zero if it could not be read.
func (w *worker) readEntries(ctx context.Context, short []*turnStart) definition {
	var keys []string
	ends := make([]int, len(short)+1)
	for i, s := range short {
		for n := range s.status.Backlog() {
			keys = append(keys, EntryKey(w.group.Journals+s.status.Name, s.status.handled()+n+1))
		}
		ends[i+1] = len(keys)
	}
	results := w.getBriefly(ctx, append(keys, w.group.definitionKey()))
	for i, s := range short {
		s.view = viewOf(s.status, results[ends[i]:ends[i+1]])
	}
	d, _ := w.c.decodeDefinition(&w.group, results[len(keys)].Item)
	return d
}

// viewOf takes the entries of a journal after its position. It returns nil if one is missing.
func viewOf(status JournalStatus, results []GetManyResult) *journalView {
	view := &journalView{counter: status.Last}
	for i, r := range results {
		if r.Err != nil {
			return nil
		}
		view.entries = append(view.entries, Entry{Position: JournalPosition{status.handled() + int64(i) + 1, r.Version}, Value: r.Value})
	}
	return view
}

func (w *worker) getBriefly(ctx context.Context, keys []string) []GetManyResult {
	ctx, cancel := context.WithTimeout(ctx, sharedReadTime)
	defer cancel()
	results, _ := w.c.GetMany(ctx, keys, onlyBatched{}) // each result has its error
	return results
}

// onlyBatched bounds the memory of a GetMany by the values that one batch may return from each node.
type onlyBatched struct{}

func (onlyBatched) forGet(o *getOptions) { o.onlyBatched = true }

// known reports whether the key was read, or found absent.
func (r GetManyResult) known() bool { return r.Err == nil || errors.Is(r.Err, ErrNotFound) }
