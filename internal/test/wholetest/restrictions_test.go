//go:build unix

package wholetest

import (
	"slices"

	"github.com/ringkv/ringkv/api"
)

// suspendOnce asks once for a suspension. Faults may leave it half done.
func (w *world) suspendOnce() bool {
	return w.withRunning(func(at *node) {
		_, err := at.admin.Suspend(w.within(patience))
		w.event("suspend, asked at %v: %v", at, err)
		w.suspended = true
		if err == nil {
			w.add("suspensions that were acknowledged", 1)
		}
	})
}

// endSuspension asks a node once, if the cluster may be suspended. It may be so until it is whole: a request that has failed can arrive late.
func (w *world) endSuspension(at *node) error {
	if !w.suspended || at == nil {
		return nil
	}
	err := at.admin.EndSuspension(w.within(patience))
	w.event("end the suspension, asked at %v: %v", at, err)
	return err
}

const limitToken = "limit-token"

// useLoadToken gives all clients of a run that may set a limit one token, which has none yet.
func (w *world) useLoadToken() {
	if !w.shape.tls || !slices.Contains(w.shape.actions, limitToken) {
		return
	}
	created, err := w.nodes[0].admin.CreateToken(w.within(patience), api.TokenRequest{Name: "load", Admin: true})
	w.must(err)
	w.loadToken, w.loadTokenID = created.Token, created.ID
	w.pass(revocationTime) // until all nodes know it
}

// limitToken limits the work of the workload, the archiver and the consumer group. The limit ends when the cluster is made whole.
func (w *world) limitToken() bool {
	return w.loadTokenID != "" && w.withRunning(func(at *node) {
		limit := pick[int64](w.rng, 1, 10, 50, 200)
		err := at.admin.LimitToken(w.within(patience), w.loadTokenID, limit)
		w.event("limit the clients' token to %d, asked at %v: %v", limit, at, err)
		w.limited = true
	})
}

// endLimit is like endSuspension.
func (w *world) endLimit(at *node) error {
	if !w.limited {
		return nil
	}
	return at.admin.LimitToken(w.within(patience), w.loadTokenID, 0)
}
