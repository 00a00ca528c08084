package server

import (
	"context"
	"errors"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/redis/session"
	"github.com/ringkv/ringkv/api/server/conns"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/network"
)

// redisClient gives a connection to the Redis port the access control, the limits and the audit log of HTTP.
type redisClient struct {
	server  *Server
	metrics *redisMetrics
	sock    net.Conn
	open    *conns.Open
	addr    string
	alias   string // from CLIENT SETNAME
	end     func() // has the connection close at the end of a pipeline

	request *traffic.Request // of the commands that are being executed
	starved time.Duration    // how long their arguments have waited for memory
	logged  bool             // one of them was slow

	credential string
	sender     *api.Token       // nil without a valid credential, and without access control
	checked    time.Time        // when the credential was last found valid
	ended      func() time.Time // calls end once, and returns when it did
	unwatch    func()           // stops the checks of the credential in the background
}

func newRedisClient(s *Server, metrics *redisMetrics, sock net.Conn, end func()) *redisClient {
	s.conns.Begin()
	metrics.connections.Inc()
	return &redisClient{
		server: s, metrics: metrics, sock: sock, open: conns.OfConn(sock), addr: sock.RemoteAddr().String(), end: end, unwatch: func() {},
	}
}

func (c *redisClient) Release() {
	c.unwatch()
	c.metrics.connections.Dec()
	c.server.conns.End()
}

func (c *redisClient) Cut() { _ = c.open.Close() }

func (c *redisClient) ReadWouldBlock() bool  { return c.open.ReadWouldBlock() }
func (c *redisClient) WriteWouldBlock() bool { return c.open.WriteWouldBlock() }

func (c *redisClient) IsReset() bool           { return c.open.IsReset() }
func (c *redisClient) HasUnacknowledged() bool { return c.open.HasUnacknowledged() }

func (c *redisClient) LastAwake() time.Time { return c.open.LastAwake() }

func (c *redisClient) HungUp(writes int) {
	sender := senderAt(c.addr, c.sender, c.alias)
	c.metrics.hangUps.Inc()
	c.metrics.hangUpLog.add(c.server.cfg.Logger, &sender, writes)
	c.server.traffic.HungUp(&sender)
}

func (c *redisClient) ShouldEnd() bool {
	return c.server.cfg.ShouldEnd != nil && c.server.cfg.ShouldEnd(c.addr)
}

func (c *redisClient) needsCredential() bool {
	mixed, _ := c.sock.(*network.MixedTLSConn)
	return c.server.access.guards(mixed)
}

func (c *redisClient) LacksCredential() bool { return c.sender == nil && c.needsCredential() }
func (c *redisClient) IsStranger() bool      { return c.credential == "" && c.needsCredential() }

func (c *redisClient) Login(ctx context.Context, password string) error {
	if !c.needsCredential() {
		return nil
	}
	now := time.Now()
	password = strings.TrimSpace(password) // a token from a file or a Kubernetes Secret ends with a line feed
	sender, err := c.server.access.authenticate(ctx, password)
	if errors.Is(err, api.ErrUnauthorized) {
		return c.server.guesses.refuse(c.addr, password, err)
	}
	if err == nil {
		c.credential, c.sender, c.checked = password, sender, now
		c.watchCredential()
		c.Begin(ctx, c.starved) // so that the login counts for its token
	}
	return err
}

// watchCredential has the connection end with its credential, also while it is idle. Clients send a token only when they connect.
func (c *redisClient) watchCredential() {
	c.unwatch()
	ended := sync.OnceValue(func() time.Time {
		c.end()
		return time.Now()
	})
	c.ended = ended
	c.unwatch = c.server.access.checkEvery(recheckInterval-redisTokenGrace, c.credential, func() { ended() })
}

// redisTokenGrace is how long a pipeline may go on once its token is found to have ended. Without it, a client could get two errors: NOAUTH,
// and then the closed connection. It is a part of recheckInterval, so a revocation takes no longer than for a stream.
const redisTokenGrace = recheckInterval / 2

// recheck forgets the sender if its credential has ended. It returns an error if the node cannot tell.
func (c *redisClient) recheck(ctx context.Context) error {
	now := time.Now()
	switch sender, err := c.server.access.authenticate(ctx, c.credential); {
	case err == nil:
		c.sender, c.checked = sender, now
	case !errors.Is(err, api.ErrUnauthorized):
		return err
	case time.Since(c.ended()) >= redisTokenGrace:
		c.sender = nil
	}
	return nil
}

// redisPlaceTimeout is how long the first command waits for a place among the clients. It needs the rest of its time to run.
const redisPlaceTimeout = time.Second

var errNoAuth = detailed{api.ErrUnauthorized, "Authentication required."} // the words of Redis

func (c *redisClient) Admit(ctx context.Context) error {
	if c.sender != nil && time.Since(c.checked) >= recheckInterval {
		if err := c.recheck(ctx); err != nil {
			return err
		}
	}
	if c.LacksCredential() {
		return errNoAuth
	}
	if !c.open.IsStranger() {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, redisPlaceTimeout, conns.ErrFull)
	defer cancel()
	sender := senderAt(c.addr, c.sender, c.alias)
	return c.server.admitClient(ctx, c.open, conns.Request{Client: sender.Client()})
}

func (c *redisClient) MayRead(key []byte) error  { return c.may("read", key) }
func (c *redisClient) MayWrite(key []byte) error { return c.may("write", key) }

func (c *redisClient) may(right string, key []byte) error {
	if c.LacksCredential() { // its token has ended since the command was admitted
		return errNoAuth
	}
	if c.sender == nil { // saves the copy of the key
		return nil
	}
	return may(c.sender, right, string(key))
}

func (c *redisClient) Prefixes() (read, write []string) {
	if c.sender == nil || c.sender.Admin {
		return []string{""}, []string{""}
	}
	return c.sender.Read, c.sender.Write
}

// SetName takes effect with the next Begin: work in the background may still read the Sender of the current request.
func (c *redisClient) SetName(name []byte) {
	c.alias = string(name[:min(len(name), api.MaxClientNameBytes)])
}

// leastStarved tells a wait for the memory of arguments from the time that it takes to get free memory on a busy machine.
const leastStarved = 50 * time.Millisecond

func (c *redisClient) Trace(ctx context.Context) *traffic.Request {
	return &traffic.Request{Context: ctx, Board: c.server.traffic, Sender: senderAt(c.addr, c.sender, c.alias), Conn: c.open}
}

func (c *redisClient) Begin(ctx context.Context, starved time.Duration) context.Context {
	c.open.Received()
	c.request = c.Trace(ctx)
	c.starved, c.logged = starved, false
	if starved >= leastStarved {
		c.request.Waited(traffic.Memory)
	}
	return c.request
}

func (c *redisClient) Finished(r session.Report, n int) {
	c.open.Answered()
	status, result := redisStatus(&r)
	c.metrics.observe(&r, status, n, c.request.Sender.Limit > 0)
	c.trace(&r, status, n)
	if r.UsedKeys {
		c.server.otherClients.note(time.Now())
	}
	if r.Err != nil && !c.LacksCredential() {
		c.metrics.unsupported.add(c.server.cfg.Logger, c.addr, r.Err)
	}
	if log := &c.server.auditLog; log.out != nil && (r.Audited || isRefusal(status)) {
		for range n {
			log.add(c.addr, c.sender, auditEntry{Action: "REDIS " + strings.ToUpper(r.Command), Status: status, Result: string(result)})
		}
	}
}

// trace counts n commands for their client, and logs one that was slow. The commands of a pipeline that share a commit get one line.
func (c *redisClient) trace(r *session.Report, status, n int) {
	for range n {
		c.request.Count()
	}
	if took := c.starved + r.Took; isSlow(c.request, took) && !c.logged {
		c.logged = true
		c.server.slowLog.add(c.request, "REDIS "+strings.ToUpper(r.Command), "", status, took)
	}
}
