package server_test

import (
	"context"
	"crypto/sha256"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/internal/test/testnet"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// slowLocks is a store in which something happens while a request waits for a lock.
type slowLocks struct {
	*fakeStore
	meanwhile  func(ctx context.Context) error // its error ends the wait
	releaseErr error
}

func (s *slowLocks) AcquireLock(ctx context.Context, name []byte, r api.LockRequest, key *command.IdempotencyKey) (api.Lock, error) {
	if err := s.meanwhile(ctx); err != nil {
		return api.Lock{}, err
	}
	return s.fakeStore.AcquireLock(ctx, name, r, key)
}

func (s *slowLocks) ReleaseLock(ctx context.Context, name []byte, token command.Version) error {
	if s.releaseErr != nil {
		return s.releaseErr
	}
	return s.fakeStore.ReleaseLock(ctx, name, token)
}

// A client that has only closed its sending direction still reads the response. That must not name a lock that was released.
func TestLockOfDisconnectedClientIsNotReported(t *testing.T) {
	for _, c := range []struct {
		releaseErr error
		want       api.Outcome
		held       int
	}{{nil, api.Aborted, 0}, {api.ErrUnavailable, api.Unknown, 1}} {
		ctx, disconnect := context.WithCancel(t.Context())
		store := &slowLocks{newFakeStore(), func(context.Context) error { disconnect(); return nil }, c.releaseErr}
		w := httptest.NewRecorder()
		newServer(t, server.Config{}, store).ServeHTTP(w, httptest.NewRequestWithContext(ctx, "POST", "/v1/locks/m", strings.NewReader(`{"owner":"o"}`)))
		disconnect()
		if w.Code < 500 || problem(t, "POST", w).Outcome != c.want || len(store.held) != c.held {
			t.Errorf("release ends with %v: %d %s; %d locks are held", c.releaseErr, w.Code, w.Body, len(store.held))
		}
	}
}

// storingTokens is a Transactor for the transactions that store the token of a lock. If stored is not 0, another request has stored that.
func storingTokens(stored command.Version) *fakeTxns {
	return &fakeTxns{transact: func(_ context.Context, r *txn.Request) (*txn.Outcome, error) {
		if stored != 0 {
			return &txn.Outcome{Failed: []txn.Failure{{Version: stored}}, Replayed: true}, nil
		}
		out := &txn.Outcome{}
		for _, c := range r.If {
			if c.Want != 1 {
				out.Failed = append(out.Failed, txn.Failure{Version: 1})
			}
		}
		return out, nil
	}}
}

func TestRevokedTokenEndsWaitForLock(t *testing.T) {
	const key = "Idempotency-Key: k"
	for name, c := range map[string]struct {
		header  []string
		granted bool            // before the server checks the token again
		stored  command.Version // by another request with the key
		held    int
	}{
		"while it waits":           {},
		"just before the grant":    {granted: true},
		"with an idempotency key":  {granted: true, header: []string{key}},
		"another request was told": {granted: true, header: []string{key}, stored: 1, held: 1},
	} {
		t.Run(name, func(t *testing.T) {
			testnet.Virtual(t, func(t *testing.T) {
				tokens := &memoryTokens{byKey: map[[32]byte]api.Token{sha256.Sum256([]byte("app")): {ID: "1", Name: "app", Write: []string{""}}}}
				var revoked time.Time
				store := &slowLocks{fakeStore: newFakeStore(), meanwhile: func(ctx context.Context) error {
					time.Sleep(time.Minute + 1900*time.Millisecond) // on synctest's clock
					revoked = time.Now()
					if err := tokens.RevokeToken(ctx, "1"); err != nil || c.granted {
						return err
					}
					<-ctx.Done()
					return api.ErrUnavailable
				}}
				s := newServer(t, server.Config{Authenticate: func(string) bool { return false }}, store,
					server.WithTokens(tokens), server.WithTransactor(storingTokens(c.stored)))
				w := do(t, s, call{
					method: "POST", target: "/v1/locks/m", body: `{"owner":"o","wait":"10m"}`, header: append(c.header, "Authorization: Bearer app"),
				})
				if w.Code != 401 || w.Header().Get("WWW-Authenticate") == "" || time.Since(revoked) > 5*time.Second || len(store.held) != c.held {
					t.Errorf("%v after the revocation: %d %s; %d locks are held", time.Since(revoked), w.Code, w.Body, len(store.held))
				}
			})
		})
	}
}
