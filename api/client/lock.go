package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"os"
	"strconv"
	"strings"
	"sync"
	"time"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api"
)

// LockOption is an option of Lock and TryLock.
type LockOption func(*lockOptions)

type lockOptions struct {
	owner string
	named bool // by LockOwner
	ttl   time.Duration
	until time.Time // end of the wait; zero: the end of ctx
}

// LockTTL sets the lock's TTL: 100ms to 24h, default 30s. The client renews the lock after a third of the TTL. If the
// process dies, the lock expires after the TTL. With 10s or more, the lock outlives the loss of a node.
func LockTTL(ttl time.Duration) LockOption { return func(l *lockOptions) { l.ttl = ttl } }

// LockOwner sets the name that others see as the holder, 1 to 256 bytes of UTF-8. The default is the host name and process ID.
func LockOwner(owner string) LockOption {
	return func(l *lockOptions) { l.owner, l.named = owner, true }
}

// LockWait limits how long Lock waits while the lock is held; the default is until ctx ends, and 0 for TryLock. When LockWait is over,
// Lock returns api.ErrLockHeld. When ctx ends, a request may be under way whose outcome is unknown. So let ctx end a
// few seconds later than LockWait.
func LockWait(d time.Duration) LockOption {
	return func(l *lockOptions) { l.until = time.Now().Add(d) }
}

// waitFor returns how long the node shall let the next request wait.
func (l *lockOptions) waitFor(ctx context.Context) time.Duration {
	if l.until.IsZero() {
		return remainingWait(ctx)
	}
	return min(remainingWait(ctx), max(0, time.Until(l.until).Truncate(time.Millisecond)))
}

// waitOver reports whether less than 1 ms of LockWait is left, the shortest wait that a request can ask for.
func (l *lockOptions) waitOver() bool {
	return !l.until.IsZero() && time.Until(l.until) < time.Millisecond
}

// Lock is a lock that this process holds. It is renewed in the background until Unlock.
type Lock struct {
	c     *Client
	name  string
	token api.FencingToken
	ttl   time.Duration

	lost   chan struct{}
	cancel context.CancelFunc // ends renewLoop
	done   chan struct{}      // closed when renewLoop has ended
	once   sync.Once

	mu      sync.Mutex // guards what follows
	until   time.Time
	renewed chan struct{} // closed when until changes
}

// Lock waits for the lock called name until it is free, ctx ends or LockWait is over. Waiting requests get the lock
// in order of arrival in the whole cluster. Locks are not re-entrant. After Lock has returned, ctx has no influence
// on the lock.
//
// A process that is suspended for longer than the TTL loses the lock, and may continue before it notices. Put writes
// that depend on the lock into a transaction with IfLock: it fails once the lock is lost.
//
// A waiting request gets a heartbeat every 5 s, so that proxies do not cut it. It lasts at most 10 minutes. The next one starts at the
// end of the queue.
//
// If the node that the request waits at stops responding, the client notices within seconds and asks another node.
// The new request starts at the end of the queue. If the lost request had got the lock already, the lock stays held
// until its TTL ends, and Lock waits for that too.
//
// Errors: *Error; api.ErrLockHeld if the lock was held until LockWait was over, or until ctx ended and a node had
// reported the holder; the error of ctx; ErrUnavailable; ErrUnknownOutcome. A lock that was granted just as ctx ended is released again. To
// find that out, Lock may take half a second longer than ctx.
func (c *Client) Lock(ctx context.Context, name string, opts ...LockOption) (_ *Lock, err error) {
	ctx, o := c.observe(ctx, "lock", name)
	defer o.end(&err)
	return c.lock(ctx, name, newLockOptions(opts))
}

// TryLock acquires the lock only if it is free, or becomes free within LockWait. Otherwise the error matches api.ErrLockHeld and
// *api.LockHeldError.
func (c *Client) TryLock(ctx context.Context, name string, opts ...LockOption) (_ *Lock, err error) {
	ctx, o := c.observe(ctx, "try lock", name)
	defer o.end(&err)
	l := newLockOptions(opts)
	if l.until.IsZero() {
		l.until = time.Now()
	}
	return c.lock(ctx, name, l)
}

func (c *Client) lock(ctx context.Context, name string, l lockOptions) (*Lock, error) {
	if l.owner == "" || !utf8.ValidString(l.owner) { // encoding/json would replace invalid bytes
		invalid := &api.InvalidError{Where: "owner", Detail: "must be 1 to 256 bytes of UTF-8; leave out LockOwner for the default"}
		return nil, &Error{Op: "lock", Key: name, Outcome: api.Aborted, Err: invalid}
	}
	var (
		held  *api.LockHeldError
		doubt bool // a request without a response may have taken the lock, or may do so later
	)
	for n, attempts := 1, 1; ; n++ {
		token := c.auth.token()
		lock, err := c.acquire(ctx, name, l, l.waitFor(ctx))
		refused := errors.Is(err, ErrUnauthorized) || errors.Is(err, ErrForbidden) || errors.Is(err, ErrTooManyRequests)
		newToken := refused && token != c.auth.token()
		isHeld := errors.As(err, &held)
		isLost := errors.Is(err, ErrUnknownOutcome)
		doubt = doubt || isLost
		if doubt && (!isHeld || held.Holder.Owner == l.owner) {
			err = outcomeUnknown(err)
		}
		again := newToken || isHeld && !l.waitOver() || (isLost || errors.Is(err, api.ErrLockLost)) && (!l.waitOver() || n < c.cfg.MaxAttempts)
		switch {
		case err == nil:
			return lock, nil
		case contextError(ctx, time.Now()) != nil, again && !pauseAfterConflict(ctx, n):
			return nil, cutShort(err, held, c.whyStopped(ctx))
		case !again:
			return nil, err
		}
		if !isHeld {
			attempts++
			c.observerOf(ctx).attempted(attempts, "", false)
		}
	}
}

// cutShort adds to the error of the last attempt why there is no other, and the holder that a node reported before.
func cutShort(err error, held *api.LockHeldError, why error) error {
	var last *Error
	if !errors.As(err, &last) {
		return err
	}
	if held != nil && !errors.Is(err, api.ErrLockHeld) {
		last.Err = fmt.Errorf("%w; then: %w", held, last.Err)
	}
	last.Err = withCause(last.Err, why)
	return err
}

// outcomeUnknown marks the outcome of err as unknown, because an earlier request that got no response may have taken effect.
// It returns nil for nil.
func outcomeUnknown(err error) error {
	if last, ok := errors.AsType[*Error](err); ok {
		last.Outcome = api.Unknown
	}
	return err
}

func newLockOptions(opts []LockOption) lockOptions {
	l := lockOptions{ttl: api.DefaultLockTTL}
	for _, o := range opts {
		o(&l)
	}
	if !l.named {
		host, _ := os.Hostname() // only for people
		l.owner = fmt.Sprintf("%.200s/%d", cmp.Or(strings.ToValidUTF8(host, "?"), "unknown"), os.Getpid())
	}
	return l
}

// remainingWait returns how long a node may let a request wait so that its response arrives before ctx ends.
func remainingWait(ctx context.Context) time.Duration {
	deadline, ok := ctx.Deadline()
	if !ok {
		return api.MaxLockWait
	}
	left := time.Until(deadline)
	left -= min(left/5, time.Second) // for the network
	return max(0, min(left.Truncate(time.Millisecond), api.MaxLockWait))
}

// lockPartingWait is how long a request for a lock may outlast its context, to learn whether it was granted.
const lockPartingWait = 500 * time.Millisecond

// lockSlack is how much longer an attempt may last than the wait that it asks for: the node's own timeout, and the
// network.
const lockSlack = 15 * time.Second

func (c *Client) acquire(ctx context.Context, name string, l lockOptions, wait time.Duration) (*Lock, error) {
	const op = "lock"
	body, err := json.Marshal(api.LockRequest{Owner: l.owner, TTL: l.ttl, Wait: wait})
	if err != nil {
		return nil, &Error{Op: op, Key: name, Outcome: api.Aborted, Err: err}
	}
	cl := c.lockCall(op, http.MethodPost, name, "", body)
	cl.write, cl.waits, cl.minTimeout, cl.req.partingWait = true, true, wait+lockSlack, lockPartingWait
	cl.req.header[api.HeaderHeartbeat] = []string{"true"}
	sent := time.Now()
	got, err := c.doLock(ctx, cl)
	if err != nil {
		return nil, err
	}
	return c.startRenewal(ctx, name, got, sent)
}

// takeLateStatus gives a response that began with heartbeats the status that the document at its end stands for.
func takeLateStatus(resp *response) error {
	late := struct{ Status int }{http.StatusCreated} // only a problem has one
	if err := json.Unmarshal(resp.body, &late); err != nil {
		return fmt.Errorf("the wait for the lock was cut: %w", err)
	}
	resp.status = late.Status
	return nil
}

func (c *Client) lockCall(op, method, name, query string, body []byte) *call {
	full := c.space.full(name)
	target := string(api.AppendKeyPath([]byte(api.PathLocks+"/"), []byte(full))) + query
	cl := &call{op: op, onKey: true, key: name, routingKey: full, req: request{method: method, target: target, body: body}}
	if body != nil {
		cl.req.header = http.Header{api.HeaderContentType: {api.TypeJSON}}
	}
	return cl
}

// doLock sends cl and returns the lock in the response.
func (c *Client) doLock(ctx context.Context, cl *call) (got api.Lock, err error) {
	resp, err := c.do(ctx, cl)
	if err != nil {
		return got, err
	}
	if err := json.Unmarshal(resp.body, &got); err != nil || got.Token == 0 || got.TTL <= 0 {
		return got, &Error{Op: cl.op, Key: cl.key, Outcome: cl.noResponseOutcome(true), Err: malformed(cmp.Or(err, errNoLock))}
	}
	got.Name = []byte(cl.key)
	return got, nil
}

var errNoLock = errors.New("no lock in the response")

// startRenewal starts to renew an acquired lock. If more than a third of its TTL may have passed since the request,
// it renews the lock first. If ctx has ended, it releases the lock.
func (c *Client) startRenewal(ctx context.Context, name string, got api.Lock, sent time.Time) (*Lock, error) {
	l := &Lock{c: c, name: name, token: got.Token, ttl: got.TTL, lost: make(chan struct{}), done: make(chan struct{})}
	until := expiry(sent, got.TTL)
	if end := contextError(ctx, time.Now()); end != nil {
		l.releaseUnused()
		return nil, &Error{Op: "lock", Key: name, Outcome: api.Aborted, Err: end}
	}
	if time.Since(sent) > got.TTL/3 {
		var err error
		if until, err = l.renew(ctx); err != nil {
			l.releaseUnused()
			return nil, err
		}
	}
	life, cancel := context.WithCancel(c.lifetime)
	l.cancel, l.until, l.renewed = cancel, until, make(chan struct{})
	if !c.background(func() { l.renewLoop(life, until) }) {
		cancel()
		return nil, &Error{Op: "lock", Key: name, Outcome: api.Unknown, Err: ErrClosed}
	}
	return l, nil
}

// releaseUnused releases, in the background, a lock that the caller did not get. Otherwise others would wait for its
// TTL. Client.Close waits for that, because a program that gives up often ends at once.
func (l *Lock) releaseUnused() {
	const timeout = 5 * time.Second
	l.c.background(func() {
		ctx, cancel := context.WithTimeout(context.Background(), timeout)
		defer cancel()
		_ = l.release(ctx, true) // if it fails, the TTL ends the lock
	})
}

// expiry returns when a lock or key whose TTL was started by a request sent at that time counts as lost. The cluster
// starts the TTL later than this client. The remaining 5 % allow for clocks that run at different speeds.
func expiry(sent time.Time, ttl time.Duration) time.Time { return sent.Add(ttl - ttl/20) }

// Name returns the lock's name.
func (l *Lock) Name() string { return l.name }

// Token returns the fencing token, for IfLock.
func (l *Lock) Token() api.FencingToken { return l.token }

// Lost returns a channel that is closed as soon as another process may hold the lock: when the lock was taken away,
// could not be renewed in time, or the client was closed. Unlock does not close it: see Done.
func (l *Lock) Lost() <-chan struct{} { return l.lost }

// Done returns a channel that is closed when this process no longer holds the lock: with Lost, or by Unlock before it releases the lock.
func (l *Lock) Done() <-chan struct{} { return l.done }

// ValidUntil returns when the lock counts as lost unless it is renewed, and a channel that is closed at the next
// renewal. Lost reports only that this time has come. Work that takes a while to stop must begin to stop before it.
func (l *Lock) ValidUntil() (until time.Time, renewed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.until, l.renewed
}

// extend publishes the expiry after a renewal.
func (l *Lock) extend(until time.Time) {
	l.mu.Lock()
	defer l.mu.Unlock()
	close(l.renewed)
	l.until, l.renewed = until, make(chan struct{})
}

// Unlock releases the lock and stops its renewal, even if it returns an error. Further calls do nothing. Errors:
// *Error; api.ErrLockLost if the lock was lost before; ErrUnknownOutcome or ErrUnavailable, after which the lock
// expires by its TTL.
func (l *Lock) Unlock(ctx context.Context) (err error) {
	ctx, o := l.c.observe(ctx, "unlock", l.name)
	defer o.end(&err)
	l.once.Do(func() {
		l.cancel()
		<-l.done
		err = l.release(ctx, false)
	})
	return err
}

func (l *Lock) query() string {
	return "?" + api.QueryToken + "=" + strconv.FormatUint(uint64(l.token), 10)
}

// release may be repeated after any outcome. If a second attempt finds the lock lost, the first may have released it,
// so the outcome is unknown. parting is as in call.
func (l *Lock) release(ctx context.Context, parting bool) error {
	cl := l.c.lockCall("unlock", http.MethodDelete, l.name, l.query(), nil)
	cl.parting = parting
	_, err := l.c.do(ctx, cl)
	if failed, ok := errors.AsType[*Error](err); ok && failed.Attempts > 1 && errors.Is(err, api.ErrLockLost) {
		failed.Outcome = api.Unknown
	}
	return err
}

// renew restarts the TTL and returns the new expiry. It is safe to repeat.
func (l *Lock) renew(ctx context.Context) (time.Time, error) {
	sent := time.Now()
	got, err := l.c.doLock(ctx, l.c.lockCall("renew lock", http.MethodPut, l.name, l.query(), []byte("{}")))
	if err != nil {
		return time.Time{}, err
	}
	return expiry(sent, got.TTL), nil
}

// renewLoop renews the lock until life ends or the lock is lost. All its times are on the monotonic clock.
func (l *Lock) renewLoop(life context.Context, until time.Time) {
	defer close(l.done)
	pause := l.ttl / 3
	for wait(life, min(pause, time.Until(until))) {
		ctx, cancel := context.WithDeadline(life, until)
		next, err := l.renew(ctx)
		cancel()
		switch {
		case err == nil:
			until, pause = next, l.ttl/3
			l.extend(until)
		case errors.Is(err, api.ErrLockLost), !time.Now().Before(until):
			close(l.lost)
			return
		default:
			pause = l.ttl / 20
		}
	}
	if l.c.lifetime.Err() != nil {
		close(l.lost)
	}
}

// LockState returns the holder of the lock called name and the number of waiting requests. Errors: *Error;
// api.ErrLockNotFound if the lock is free.
func (c *Client) LockState(ctx context.Context, name string) (_ api.Lock, err error) {
	ctx, o := c.observe(ctx, "lock state", name)
	defer o.end(&err)
	return c.doLock(ctx, c.lockCall("lock state", http.MethodGet, name, "", nil))
}
