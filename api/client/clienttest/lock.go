package clienttest

import (
	"encoding/json"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
)

// lock is a lock that is held.
type lock struct {
	api.Lock

	expires time.Duration // on the cluster's clock
	queue   []*waiter     // in order of arrival
}

// waiter is a request that waits for a lock.
type waiter struct {
	req     api.LockRequest
	granted chan api.Lock // has room for one
}

// BreakLock takes a lock away from its holder, as if its TTL had ended.
func (c *Cluster) BreakLock(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.release(name)
}

// release releases a lock. The first waiting request gets it. c.mu is held.
func (c *Cluster) release(name string) {
	l := c.locks[name]
	delete(c.locks, name)
	if l == nil || len(l.queue) == 0 {
		return
	}
	next := l.queue[0]
	next.granted <- c.grant(name, next.req, l.queue[1:])
}

// grant gives a free lock to a request. c.mu is held.
func (c *Cluster) grant(name string, req api.LockRequest, queue []*waiter) api.Lock {
	c.revision++
	l := &lock{queue: queue, expires: c.now + req.TTL}
	l.Lock = api.Lock{Name: []byte(name), Owner: req.Owner, Token: api.FencingToken(c.revision), TTL: req.TTL}
	c.locks[name] = l
	return l.Lock
}

func (n *Node) serveLock(w http.ResponseWriter, r *http.Request, escaped string) {
	name, err := nameIn(escaped)
	if err == nil {
		switch r.Method {
		case http.MethodGet, http.MethodHead:
			err = n.serveLockState(w, r, name)
		case http.MethodPost:
			err = n.serveAcquire(w, r, name)
		case http.MethodPut, http.MethodDelete:
			err = n.serveHeld(w, r, name)
		default:
			err = notAllowed(w, "GET, HEAD, POST, PUT, DELETE")
		}
	}
	if err != nil {
		WriteProblem(w, r, err)
	}
}

func (n *Node) serveLockState(w http.ResponseWriter, r *http.Request, name string) error {
	if _, err := parameters(r); err != nil {
		return err
	}
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.locks[name]
	if l == nil {
		return api.ErrLockNotFound
	}
	state, waiters := l.Lock, len(l.queue)
	state.TTL, state.Waiters = l.expires-c.now, &waiters
	writeLock(w, http.StatusOK, state)
	return nil
}

// serveHeld renews or releases a lock.
func (n *Node) serveHeld(w http.ResponseWriter, r *http.Request, name string) error {
	query, err := parameters(r, api.QueryToken)
	if err != nil {
		return err
	}
	token, ok := api.ParseOpaqueTag(query[api.QueryToken])
	if !ok {
		return badParameter(api.QueryToken, "must be the lock's token, a positive integer below 2^53")
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err // the client has gone
	}
	ttl := time.Duration(0)
	if r.Method == http.MethodPut {
		if ttl, err = api.DecodeLockRenewal(body); err != nil {
			return err
		}
	}
	c := n.cluster
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.locks[name]
	switch {
	case l == nil || l.Token != api.FencingToken(token):
		return api.ErrLockLost
	case r.Method == http.MethodDelete:
		c.release(name)
		w.WriteHeader(http.StatusNoContent)
		return nil
	case ttl != 0:
		l.TTL = ttl
	}
	l.expires = c.now + l.TTL
	writeLock(w, http.StatusOK, l.Lock)
	return nil
}

func (n *Node) serveAcquire(w http.ResponseWriter, r *http.Request, name string) error {
	if _, err := parameters(r); err != nil {
		return err
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		return err // the client has gone
	}
	req, err := api.DecodeLockRequest(body)
	if err != nil {
		return err
	}
	waiting := n.cluster.enqueue(name, req)
	timer := time.NewTimer(req.Wait)
	defer timer.Stop()
	select {
	case l := <-waiting.granted:
		writeLock(w, http.StatusCreated, l)
		return nil
	case <-timer.C:
	case <-r.Context().Done():
	case <-n.cluster.watches.closing:
	}
	return n.cluster.leave(w, r, name, waiting)
}

// enqueue acquires a free lock, or lets req wait for it.
func (c *Cluster) enqueue(name string, req api.LockRequest) *waiter {
	c.mu.Lock()
	defer c.mu.Unlock()
	waiting := &waiter{req: req, granted: make(chan api.Lock, 1)}
	if l := c.locks[name]; l != nil {
		l.queue = append(l.queue, waiting)
	} else {
		waiting.granted <- c.grant(name, req, nil)
	}
	return waiting
}

// leave ends the wait for a lock. The lock may just have been granted: a client that has disconnected gives it back.
func (c *Cluster) leave(w http.ResponseWriter, r *http.Request, name string, waiting *waiter) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	select {
	case l := <-waiting.granted:
		if r.Context().Err() != nil {
			c.release(name)
		}
		writeLock(w, http.StatusCreated, l)
		return nil
	default:
	}
	l := c.locks[name]
	l.queue = slices.DeleteFunc(l.queue, func(other *waiter) bool { return other == waiting })
	if r.Context().Err() != nil {
		return api.ErrUnavailable // a client that has closed only its sending direction reads this
	}
	return &api.LockHeldError{Holder: api.LockHolder{Owner: l.Owner, TTLMs: api.TTLMillis(l.expires - c.now)}}
}

func writeLock(w http.ResponseWriter, status int, l api.Lock) {
	w.Header().Set(api.HeaderContentType, api.TypeJSON)
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(l)
}
