package server

import (
	"context"
	"errors"
	"net/http"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// withEarlierStatus returns err, unless that says that key was used with another request. Then the error names the status of that
// request, so that the client does not take work that is done for work that has failed. The status stays unknown if the leader of the
// key's partition does not answer. req is the refused request, nil if that is for a lock.
func withEarlierStatus(ctx context.Context, txns Transactor, key *command.IdempotencyKey, req *txn.Request, err error) error {
	if !errors.Is(err, api.ErrKeyReused) {
		return err
	}
	reused := new(api.KeyReusedError)
	if earlier, err := txns.Recall(ctx, &command.IdempotencyKey{Hash: key.Hash}); err == nil && earlier != nil {
		reused.EarlierStatus = earlierStatus(earlier, req)
	}
	return reused
}

// earlierStatus returns the status that the request with a stored outcome was answered with, 0 if that is unknown. The record does not
// name its route, so the shape of the outcome must tell.
func earlierStatus(out *txn.Outcome, refused *txn.Request) int {
	switch {
	case mayStoreToken(out):
		return tokenOrRefusal(out, refused)
	case out.Protected() != nil:
		return http.StatusConflict
	case out.Decision == command.DecideNothing:
		return http.StatusPreconditionFailed
	case len(out.Results) != 2 || out.Results[0].Kind != command.OpStat: // only writeOnce stores a stat
		return http.StatusOK
	case out.Results[1].Kind == command.OpDelete:
		return http.StatusNoContent
	case out.Results[0].Exists:
		return http.StatusOK
	}
	return http.StatusCreated
}

// mayStoreToken reports whether out has the shape of the outcome of a tokenRequest.
func mayStoreToken(out *txn.Outcome) bool {
	if len(out.Failed) == 0 || len(out.Participants) > 2 {
		return false
	}
	last := out.Failed[len(out.Failed)-1]
	return last.In == txn.InIf && last.Index == 1
}

// tokenOrRefusal is earlierStatus for an outcome that an acquired lock has in common with a write whose second condition was false. It
// takes the earlier request to be of the kind of the refused one, if that could have had this outcome.
func tokenOrRefusal(out *txn.Outcome, refused *txn.Request) int {
	switch {
	case refused == nil && storedToken(out) != 0:
		return http.StatusCreated
	case refused != nil && len(refused.If) >= 2:
		return http.StatusPreconditionFailed
	}
	return 0
}
