package server

import (
	"context"
	"errors"
	"net"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/redis/session"
	"github.com/ringkv/ringkv/api/server/internal/conns"
	"github.com/ringkv/ringkv/internal/mixedtls"
)

// redisClient gives a connection to the Redis port the access control, the limits and the audit log of HTTP.
type redisClient struct {
	server  *Server
	metrics *redisMetrics
	sock    net.Conn
	open    *conns.Open
	addr    string

	credential string
	sender     *api.Token // nil without a valid credential, and without access control
	checked    time.Time  // when the credential was last found valid
}

func newRedisClient(s *Server, metrics *redisMetrics, sock net.Conn) *redisClient {
	s.conns.Begin()
	metrics.connections.Inc()
	return &redisClient{server: s, metrics: metrics, sock: sock, open: conns.OfConn(sock), addr: sock.RemoteAddr().String()}
}

func (c *redisClient) Release() {
	c.metrics.connections.Dec()
	c.server.conns.End()
}

func (c *redisClient) Cut() { _ = c.open.Close() }

func (c *redisClient) ReadWouldBlock() bool  { return c.open.ReadWouldBlock() }
func (c *redisClient) WriteWouldBlock() bool { return c.open.WriteWouldBlock() }

func (c *redisClient) ShouldEnd() bool {
	return c.server.cfg.ShouldEnd != nil && c.server.cfg.ShouldEnd(c.addr)
}

func (c *redisClient) needsCredential() bool {
	mixed, _ := c.sock.(*mixedtls.Conn)
	return c.server.access.guards(mixed)
}

func (c *redisClient) IsStranger() bool { return c.sender == nil && c.needsCredential() }

func (c *redisClient) Login(ctx context.Context, password string) error {
	if !c.needsCredential() {
		return nil
	}
	now := time.Now()
	sender, err := c.server.access.authenticate(ctx, password)
	if errors.Is(err, api.ErrUnauthorized) {
		return c.server.guesses.refuse(c.addr, password, err)
	}
	if err == nil {
		c.credential, c.sender, c.checked = password, sender, now
	}
	return err
}

// redisPlaceTimeout is how long the first command waits for a place among the clients. It needs the rest of its time to run.
const redisPlaceTimeout = time.Second

var errNoAuth = detailed{api.ErrUnauthorized, "Authentication required."} // the words of Redis

func (c *redisClient) Admit(ctx context.Context) error {
	if c.sender != nil && time.Since(c.checked) >= recheckInterval {
		now := time.Now()
		sender, err := c.server.access.authenticate(ctx, c.credential)
		if err != nil && !errors.Is(err, api.ErrUnauthorized) {
			return err
		}
		c.sender, c.checked = sender, now
	}
	if c.IsStranger() {
		return errNoAuth
	}
	if !c.open.IsStranger() {
		return nil
	}
	ctx, cancel := context.WithTimeoutCause(ctx, redisPlaceTimeout, conns.ErrFull)
	defer cancel()
	return c.server.admitClient(ctx, c.open)
}

func (c *redisClient) MayRead(key []byte) error  { return c.may("read", key) }
func (c *redisClient) MayWrite(key []byte) error { return c.may("write", key) }

func (c *redisClient) may(right string, key []byte) error {
	if c.IsStranger() { // its token has ended since the command was admitted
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

func (c *redisClient) Finished(r session.Report) {
	c.open.Answered()
	status, result := redisStatus(&r)
	c.metrics.observe(&r, status)
	if r.Err != nil && !c.IsStranger() {
		c.metrics.unsupported.add(c.server.cfg.Logger, c.addr, r.Err)
	}
	if log := &c.server.auditLog; log.out != nil && (r.Audited || isRefusal(status)) {
		log.add(c.addr, c.sender, auditEntry{Action: "REDIS " + strings.ToUpper(r.Command), Status: status, Result: string(result)})
	}
}
