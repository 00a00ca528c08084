//go:build unix

package wholetest

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/secret"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/seed"
)

// role says how one kind of program behaves in a run of groups.
type role struct {
	pause    time.Duration // the most before each start
	delayed  float64       // the share of its requests that leave late
	delay    time.Duration // the most for such a request
	crashing float64       // the share of its starts that end with a crash
	lifetime time.Duration // the most before that crash

	stirrable bool // more of its requests leave late when a rollback begins
}

// program is one start of a client's process, on a host of its own.
type program struct {
	*memnet.Host
	*groupRun
	role role
	name string
	rng  *rand.Rand
	c    *client.Client
	ctx  context.Context // ends with the process
}

// repeat starts a program again and again, until stop is called or the run ends. Only the run's own goroutine may call it.
func (r *groupRun) repeat(name string, how role, main func(*program)) (stop func()) {
	r.hosts++
	ip, rng := clientIP(r.hosts), seed.New(r.shape.seed, name)
	stop = routine.Start(r.t.Context(), func(ctx context.Context) {
		for routine.Sleep(ctx, between(rng, how.pause/10, how.pause)) {
			p := &program{Host: r.net.Host(ip), groupRun: r, role: how, name: name, rng: rng}
			p.run(ctx, main)
		}
	})
	r.stops = append(r.stops, stop)
	return stop
}

func (p *program) run(ctx context.Context, main func(*program)) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer p.Kill()
	p.ctx = ctx
	p.c = p.connectWith("")
	defer p.c.Close()
	if p.rng.Float64() < p.role.crashing {
		crash := time.AfterFunc(between(p.rng, 0, p.role.lifetime), func() {
			if !p.faultsEnded.Load() {
				p.note("crashes")
				p.add("groups: crashes of programs", 1)
				p.Kill()
				cancel()
			}
		})
		defer crash.Stop()
	}
	main(p)
}

// connectWith returns a client, which the caller closes. Without a token it has the operator's.
func (p *program) connectWith(token string) *client.Client {
	cfg := client.Config{Nodes: slices.Clone(p.addrs), Network: p, Token: token}
	if p.shape.tls {
		cfg.TLS = secret.ClientTLS([]secret.Secret{p.secret})
	}
	if p.shape.tls && token == "" {
		cfg.Token = p.secret.Operator()
	}
	c, err := client.New(cfg)
	p.must(err)
	return c
}

// Dial returns a connection on which single requests leave late, so that other programs act between any two steps of this one.
func (p *program) Dial(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := p.Host.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	return lateConn{conn, p}, nil
}

// tlsAlertBytes is the size of the record that closes a connection of TLS 1.3. Every request is longer.
const tlsAlertBytes = 24

type lateConn struct {
	net.Conn
	p *program
}

func (c lateConn) Write(b []byte) (int, error) {
	p := c.p
	switch {
	case len(b) <= tlsAlertBytes: // net/http holds a mutex while it closes a connection, and virtual time stands still for its waiters
	case p.isStirred() && p.stirsRequests.Load() && p.chance(0.4):
		routine.Sleep(p.ctx, p.intoRollback())
	case p.chance(p.role.delayed):
		routine.Sleep(p.ctx, between(p.rng, 0, p.role.delay))
	}
	return c.Conn.Write(b)
}

// chance draws whether a fault happens. None does once the faults have ended.
func (p *program) chance(share float64) bool { return p.rng.Float64() < share && !p.faultsEnded.Load() }

func (p *program) note(format string, args ...any) {
	p.line("%s: "+format, append([]any{p.name}, args...)...)
}

// verdicts are the errors that no fault of a node or of the network explains.
var verdicts = []error{
	api.ErrInternal, client.ErrInvalid, client.ErrForbidden, client.ErrConditionFailed, client.ErrProtected, client.ErrNotAJournal,
	client.ErrJournalChanged, client.ErrRestoreIncomplete,
}

func isOneOf(err error, kinds ...error) bool {
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// succeeded reports whether err is nil. It fails the run if err is a verdict, and none of those that are allowed.
func (p *program) succeeded(what string, err error, allowed ...error) bool {
	if err != nil {
		p.note("%s: %v", what, err)
	}
	if isOneOf(err, verdicts...) && !isOneOf(err, allowed...) {
		p.fail("%s: %v", what, err)
	}
	return err == nil
}

// refused fails the run if a mistake has succeeded, or has got another verdict than want.
func (p *program) refused(mistake string, err, want error) {
	if p.succeeded(mistake, err, want) {
		p.fail("a mistake was not refused: %s", mistake)
	}
	if errors.Is(err, want) {
		p.add(countRefusedMistakes, 1)
	}
}
