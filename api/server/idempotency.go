package server

import (
	"context"
	"crypto/sha256"
	"errors"
	"net/http"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/idempotency"
	"github.com/ringkv/ringkv/storage/command"
)

// idempotencyKey returns the Idempotency-Key header, "" if there is none.
func idempotencyKey(header http.Header) (string, error) {
	lines := header[api.HeaderIdempotencyKey]
	const where = "header Idempotency-Key"
	switch {
	case len(lines) == 0:
		return "", nil
	case len(lines) > 1:
		return "", &api.InvalidError{Where: where, Detail: "appears more than once"}
	case lines[0] == "" || len(lines[0]) > api.MaxIdempotencyKeyBytes:
		return "", &api.InvalidError{Where: where, Detail: "must be 1 to 256 bytes long"}
	default:
		return lines[0], nil
	}
}

// hashIdempotencyKey hashes an idempotency key and the body of its request, as the cluster stores them. principal
// separates the keys of different users; it is "" without authentication.
func hashIdempotencyKey(principal, key string, body []byte) *command.IdempotencyKey {
	return &command.IdempotencyKey{Hash: idempotency.Hash(principal, key), BodyHash: sha256.Sum256(body)}
}

// earlyRefusal is the refusal of a request for overload, before anything has looked at its idempotency key.
type earlyRefusal struct{ error }

func (e earlyRefusal) Unwrap() error { return e.error }

var errRefusedRepeat = repeatable(detailed{api.ErrUnknownOutcome, "this node is too busy for the request, and an earlier one with its " +
	"idempotency key has an answer or still runs: send it again"})

// recallEarly returns errRefusedRepeat in place of an earlyRefusal, if the idempotency key of r is in use. The refusal would say that
// nothing has happened. The node may not have read the body, so it cannot tell whether the stored answer is that of r.
func (s *Server) recallEarly(r *http.Request, err error) error {
	key, _ := idempotencyKey(r.Header)
	if key == "" || s.txns == nil || !errors.As(err, new(earlyRefusal)) {
		return err
	}
	if isInUse(r.Context(), s.txns, &command.IdempotencyKey{Hash: idempotency.Hash(principal(r), key)}) {
		return errRefusedRepeat
	}
	return err
}

// isInUse reports whether a request with this key is known to have an answer, or to be running.
func isInUse(ctx context.Context, txns Transactor, key *command.IdempotencyKey) bool {
	out, err := recallRefused(ctx, txns, key, nil)
	return out != nil || err != nil
}

// markReplayed adds the header of a stored answer.
func markReplayed(c *echo.Context, replayed bool) {
	if replayed {
		c.Response().Header()[api.HeaderIdempotencyReplayed] = []string{"true"}
	}
}
