package client

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// ErrKeyLost is returned when an ephemeral key was deleted or overwritten by somebody else, or could not be renewed in time.
var ErrKeyLost = errors.New("the ephemeral key is lost")

const (
	opEphemeral = "ephemeral key"
	// partingTimeout is how long Client.Close tries to delete ephemeral keys.
	partingTimeout = 2 * time.Second
)

// Ephemeral is a key that lives as long as its client. It is safe for concurrent use.
type Ephemeral struct {
	c      *Client
	key    string
	value  []byte
	ttl    time.Duration
	holder string // keyformat.HolderParameter with this key's text

	life    context.Context //nolint:containedctx // ends when the key is lost or closed, with that cause
	end     context.CancelCauseFunc
	stopped chan struct{} // closed when nothing renews the key any more

	version atomic.Uint64 // the last one that is known to be this holder's; 0 before the first
}

// PutEphemeral creates a key that lives as long as this client, for example to announce a service. Close of the key or of the client
// deletes it. If the process dies, it expires after ttl, which is at least 100ms. ctx applies to this call only.
//
// The client writes the same value again after a third of ttl, which watchers see as a put. With a ttl of 10s or more, that leaves time
// for the loss of a node. The client never overwrites or deletes a key that somebody else has written, and does not create a lost key
// again: wait for Done, and call PutEphemeral anew. The client watches the key, and needs the rights to read and write it. The key's media
// type is application/octet-stream, with a parameter that names its holder.
//
// Errors: *Error; ErrConditionFailed if the key exists, perhaps from a process that died less than ttl ago; ErrUnknownOutcome if the key may
// exist until ttl is over.
func (c *Client) PutEphemeral(ctx context.Context, key string, value []byte, ttl time.Duration) (_ *Ephemeral, err error) {
	ctx, o := c.observe(ctx, "put ephemeral", key)
	defer o.end(&err)
	if ttl < api.MinLockTTL {
		invalid := &api.InvalidError{Where: "ttl", Detail: fmt.Sprintf("is %v: must be at least %v, so that the key can be renewed", ttl, api.MinLockTTL)}
		return nil, &Error{Op: opEphemeral, Key: key, Outcome: api.Aborted, Err: invalid}
	}
	e := &Ephemeral{c: c, key: key, value: bytes.Clone(value), ttl: ttl, holder: keyformat.HolderParameter + rand.Text(), stopped: make(chan struct{})}
	sent, err := e.create(ctx)
	if err != nil {
		return nil, err
	}
	e.life, e.end = context.WithCancelCause(c.lifetime)
	if !c.background(func() { e.run(sent) }) {
		e.end(ErrClosed)
		return nil, &Error{Op: opEphemeral, Key: key, Outcome: api.Unknown, Err: ErrClosed}
	}
	return e, nil
}

// Key returns the name of the key.
func (e *Ephemeral) Key() string { return e.key }

// Done returns a channel that is closed when the key is lost or closed. Err then says why. If renewals fail, that is before the key can
// expire. If somebody else deletes or overwrites the key, the client learns that as watchers do, and at the latest by the next renewal.
func (e *Ephemeral) Done() <-chan struct{} { return e.life.Done() }

// Err returns nil until Done is closed. Errors: *Error; ErrKeyLost; ErrClosed after Close of the key or of the client.
func (e *Ephemeral) Err() error {
	if e.life.Err() == nil {
		return nil
	}
	return &Error{Op: opEphemeral, Key: e.key, Err: context.Cause(e.life)}
}

// Close stops the renewals and deletes the key, unless it is somebody else's by now. Call it also for a key that is lost: it may not have
// expired yet. Errors: *Error, after which the key expires by its TTL.
func (e *Ephemeral) Close(ctx context.Context) (err error) {
	ctx, o := e.c.observe(ctx, "close ephemeral", e.key)
	defer o.end(&err)
	e.end(ErrClosed)
	<-e.stopped
	return e.remove(ctx)
}

// create writes the key for the first time, and returns when it sent the request that started the TTL.
func (e *Ephemeral) create(ctx context.Context) (time.Time, error) {
	doubt := false // a request without a response may have created the key, or may do so later
	for n := 1; ; n++ {
		sent, err := e.write(ctx, doubt)
		doubt = doubt || errors.Is(err, ErrUnknownOutcome)
		switch {
		case err == nil && time.Since(sent) < e.ttl/2:
			return sent, nil
		case err == nil: // so slowly that little of the TTL is left
			doubt, err = true, &Error{Op: opEphemeral, Key: e.key, Err: fmt.Errorf("%w: a write takes more than half of the TTL", ErrUnavailable)}
		case errors.Is(err, ErrKeyLost):
			e.setVersion(0)
			err = &Error{Op: opEphemeral, Key: e.key, Outcome: api.Aborted, Err: ErrConditionFailed}
		case !doubt:
			return sent, err
		case errors.Is(err, ErrConditionFailed):
			return sent, outcomeUnknown(err)
		}
		if n >= e.c.cfg.MaxAttempts || !pauseAfterConflict(ctx, n) {
			return sent, outcomeUnknown(err)
		}
	}
}

// write creates or renews the key, and returns when it sent the request that did so. doubt says that an earlier request may have done it.
// Errors: *Error; ErrConditionFailed if the key that is to be created exists; ErrKeyLost if the one that is to be renewed is not ours.
func (e *Ephemeral) write(ctx context.Context, doubt bool) (time.Time, error) {
	for {
		version, condition := e.lastVersion(), IfAbsent()
		if version != 0 {
			condition = IfMatch(version)
		}
		cl := e.c.putCall(e.key, e.value, condition, TTL(e.ttl), ContentType(api.TypeOctetStream+e.holder))
		cl.op, cl.conditional = opEphemeral, true
		cl.timed = false // it resolves unknown outcomes itself, and needs all its time
		sent := time.Now()
		res, err := e.c.put(ctx, cl)
		if err == nil {
			e.setVersion(res.Version)
		}
		if !errors.Is(err, ErrConditionFailed) || version == 0 && !doubt {
			return sent, err
		}
		current, read := e.ownVersion(ctx)
		switch {
		case version == 0 && errors.Is(read, ErrKeyLost):
			return sent, err
		case read != nil:
			return sent, read
		}
		e.setVersion(current) // when that was written is unknown, so write again
	}
}

// ownVersion reads the key. Errors: *Error; ErrKeyLost if it is absent or not ours.
func (e *Ephemeral) ownVersion(ctx context.Context) (api.Version, error) {
	cl := e.c.readCall(opEphemeral, e.key, nil)
	cl.parting = true
	item, err := e.c.get(ctx, cl)
	switch {
	case errors.Is(err, ErrNotFound):
		return 0, errKeyGone
	case err != nil:
		return 0, err
	case !strings.HasSuffix(item.ContentType, e.holder) || !bytes.Equal(item.Value, e.value):
		return 0, errKeyReplaced
	}
	return item.Version, nil
}

var (
	errKeyGone     = fmt.Errorf("%w: it was deleted or has expired", ErrKeyLost)
	errKeyReplaced = fmt.Errorf("%w: somebody else has written it", ErrKeyLost)
	errNotRenewed  = fmt.Errorf("%w: it could not be renewed in time", ErrKeyLost)
)

func (e *Ephemeral) lastVersion() api.Version { return api.Version(e.version.Load()) }
func (e *Ephemeral) setVersion(v api.Version) { e.version.Store(uint64(v)) }

// run keeps a key whose TTL was started by a request sent at that time, until e.life ends.
func (e *Ephemeral) run(sent time.Time) {
	defer close(e.stopped)
	var watching sync.WaitGroup
	watching.Go(func() {
		for e.watch(); wait(e.life, max(e.ttl/2, time.Second)); {
			e.watch()
		}
	})
	e.renewLoop(sent)
	watching.Wait()
	if e.c.lifetime.Err() != nil {
		ctx, cancel := context.WithTimeout(context.Background(), partingTimeout)
		defer cancel()
		_ = e.remove(ctx) // if it fails, the TTL ends the key
	}
}

// renewLoop renews the key until e.life ends.
func (e *Ephemeral) renewLoop(sent time.Time) {
	var refusal atomic.Pointer[api.Problem] // the last one since the last renewal
	expired := time.AfterFunc(time.Until(expiry(sent, e.ttl)), func() {
		why := errNotRenewed
		if p := refusal.Load(); p != nil {
			why = fmt.Errorf("%w: %w", why, p)
		}
		e.end(why)
	})
	defer expired.Stop()
	for pause := e.ttl/3 - time.Since(sent); wait(e.life, pause); {
		ctx, cancel := context.WithDeadline(e.life, expiry(sent, e.ttl))
		renewed, err := e.write(ctx, true)
		cancel()
		if p := (*api.Problem)(nil); err == nil || errors.As(err, &p) {
			refusal.Store(p)
		}
		switch {
		case err == nil:
			sent, pause = renewed, e.ttl/3-time.Since(renewed)
			expired.Reset(time.Until(expiry(sent, e.ttl)))
		case errors.Is(err, ErrKeyLost):
			e.end(err)
		default:
			pause = e.ttl / 20
		}
	}
}

// watch ends e.life when somebody else deletes or overwrites the key. It returns after an error too; renewals find every loss, only later.
func (e *Ephemeral) watch() {
	w, err := e.c.Watch(e.life, e.key, WatchKey())
	if err != nil {
		return
	}
	defer w.Close()
	for _, err = e.ownVersion(e.life); err == nil; { // the key may have changed before the watch began
		var change Event
		switch change, err = w.Next(e.life); {
		case err != nil, change.Version <= e.lastVersion():
		case change.Kind != EventPut:
			err = errKeyGone
		case change.Value != nil && !bytes.Equal(change.Value, e.value):
			err = errKeyReplaced
		default: // mostly a renewal whose response has not arrived yet
			_, err = e.ownVersion(e.life)
		}
	}
	if errors.Is(err, ErrKeyLost) {
		e.end(err)
	}
}

// remove deletes the key if it is ours.
func (e *Ephemeral) remove(ctx context.Context) error {
	for n, version := 1, e.lastVersion(); ; n++ {
		var w writeOptions
		IfMatch(version).forDelete(&w)
		cl := e.c.writeCall(opEphemeral, http.MethodDelete, e.key, nil, &w)
		cl.conditional, cl.parting, cl.timed = true, true, false
		_, err := e.c.write(ctx, cl)
		if !errors.Is(err, ErrConditionFailed) && !errors.Is(err, ErrUnknownOutcome) || n > e.c.cfg.MaxAttempts {
			return err
		}
		var read error
		switch version, read = e.ownVersion(ctx); {
		case errors.Is(read, ErrKeyLost):
			return nil
		case read != nil && errors.Is(err, ErrUnknownOutcome):
			return err
		case read != nil:
			return read
		}
	}
}
