package keyspace

import "context"

// explore is the round of a task that does not know which keys it updates, and returns these. It commits unless others want them too.
func (r *round) explore(ctx context.Context) (turns [][]byte) {
	db, t, reads := r.db, r.first, r.jobs[0].Reads
	db.explored.count(reads, 1)
	defer db.explored.count(reads, -1)
	// In a crowd its commit would probably lose. A stale read shows the keys as well, and waits for no leader and no lock.
	stale := !t.explored && len(r.jobs) == 1 && len(reads) <= fewKeys && len(db.explored.among(reads, false)) > 0
	t.explored = true
	if stale {
		r.keys, r.items = reads, db.store.ReadStale(ctx, reads)
	}
	r.compute(ctx)
	if r.view.err == nil {
		turns = r.view.keys((*entry).updated)
		db.hot.mark(db.explored.among(turns, false)...)
		switch {
		case r.view.reads == unconfirmed && !r.view.writes():
			t.mayWrite = false // a read of one moment costs as much as a validation, and cannot lose
			return nil
		case len(db.hot.among(turns, true)) > 0, len(r.results) > 1 && len(turns) > fewKeys: // see isWide
			return turns
		}
	}
	if stale { // no condition would confirm the TTLs
		return turns
	}
	db.hot.count(turns, 1)
	defer db.hot.count(turns, -1)
	r.finish(ctx)
	return turns
}
