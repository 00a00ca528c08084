package lockqueue

import "github.com/ringkv/ringkv/storage/command"

// StepAside lets later requests pass the waiting request r, if it waits for a holder that stuck accepts, and until that holder has left.
// Otherwise one locked key would stop the ranges around it, and through them the writes of all keys in these. A request steps aside only
// once, so those that pass it cannot starve it. After true the caller must call Recheck.
func (q *Queue) StepAside(r *Request, h Holders, stuck func(*command.InDoubtTxn) bool) bool {
	if r.stage != waiting || r.Kind == Read || r.steppedAside {
		return false
	}
	q.eachHolder(r, h, func(o *command.InDoubtTxn) bool {
		if stuck(o) {
			r.asideFor, r.steppedAside = o, true
		}
		return !r.steppedAside
	})
	return r.steppedAside
}

// aside reports whether later requests may pass r.
func (r *Request) aside() bool { return r.asideFor != nil }

// stepBack returns r to its place if its stuck holder has left, and reports whether it did. Then r may wait for requests that have passed
// it, and those behind it wait for r again. The caller must check that they all may.
func (q *Queue) stepBack(r *Request, h Holders) bool {
	if !r.aside() {
		return false
	}
	held := false
	q.eachHolder(r, h, func(o *command.InDoubtTxn) bool {
		held = o.ID == r.asideFor.ID && o.Attempt == r.asideFor.Attempt
		return !held
	})
	if !held {
		r.asideFor = nil
	}
	return !held
}

// behindWaiter reports whether r is known to wait for a request ahead of it.
func (r *Request) behindWaiter() bool {
	return r.blockedBy != nil && r.blockedBy.stage == waiting && !r.blockedBy.aside()
}
