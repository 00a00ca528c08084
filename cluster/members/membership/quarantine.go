package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/internal/routine"
)

// A process that runs from a copy of a data directory breaks what the original promised: it votes a second time in a term, or
// denies entries that the original acknowledged. So a node whose peer address is not the one that the cluster state has for it
// is quarantined, and looks for a second process with its identity twice a second:
//
//	stage    raft groups                                  streams          ends
//	silent   stand still                                  none             after 3 s without a sign of a second process
//	alone    run; those without other voters can elect    none             after 3 s without such a sign while gossip has another member
//	voting   run                                          to all members
//
// A second process that already votes ends this one (ErrDuplicateNode). If the second one is quarantined too, or accepts
// connections without answering, the 3 s start again: neither votes until one is stopped. A single node without --join is not
// quarantined.

const (
	quarantinePoll  = 500 * time.Millisecond
	quarantinePolls = 6 // without a sign of a second process
)

// clearance counts the polls of a quarantine.
type clearance struct {
	single bool // the cluster has no other member
	quiet  int  // polls in a row without a sign of a second process
	heard  int  // those among them, in a row, in which gossip had another member
}

func (c *clearance) poll(second, company bool) {
	c.quiet++
	c.heard++
	if !company {
		c.heard = 0
	}
	if second {
		c.quiet, c.heard = 0, 0
	}
}

// mayLead reports whether groups may run that need no other node.
func (c *clearance) mayLead() bool { return c.quiet >= quarantinePolls }

// mayVote reports whether the quarantine is over.
func (c *clearance) mayVote() bool {
	return c.heard >= quarantinePolls || c.single && c.mayLead()
}

// stage is how far a node takes part in its raft groups.
type stage int32

const (
	voting stage = iota // in all of them
	alone               // in those that need no other node: it has no streams
	silent              // in none
)

// quarantine is the state of a node's quarantine. The zero value is none.
type quarantine struct {
	stage   atomic.Int32
	askedBy atomic.Pointer[string] // address of a second process that has asked for this node since the last poll
	reason  atomic.Pointer[string] // why it goes on, for operators
	former  string                 // peer address that the cluster state has for this node; "" if it is not known
	seconds []string               // where a second process was found; only watchQuarantine uses it
	single  bool                   // the cluster has no other member
}

func (q *quarantine) at() stage { return stage(q.stage.Load()) }

// beginQuarantine quarantines a node that has moved since s was stored; s is nil if it never had a State. A single node without
// --join is not quarantined: there is nobody to ask.
func (d *Duplicates) beginQuarantine(s *meta.State, joins bool) {
	q := &d.quarantine
	if s != nil {
		me, _ := s.Member(d.proc.Identity().UUID)
		q.former, q.single = me.Peer, len(s.Present()) == 1
	}
	if q.former == d.peerAddr || q.single && !joins {
		return
	}
	q.stage.Store(int32(silent))
	d.executor.Pause()
	reason := "it has a new address, and votes after 3 s of gossip without a second process of its identity"
	q.reason.Store(&reason)
	d.proc.Logger.Info("this node is quarantined: "+reason, "addr", d.peerAddr, "former", q.former)
}

// Quarantined reports whether this node must have no streams.
func (d *Duplicates) Quarantined() bool { return d.quarantine.at() != voting }

// waits reports whether this node is quarantined and has promised nothing since its start.
func (d *Duplicates) waits() bool {
	switch d.quarantine.at() {
	case silent:
		return true
	case alone:
		return !d.leads()
	}
	return false
}

// QuarantineError says why a node that waits is not ready. It is nil if the node does not wait.
func (d *Duplicates) QuarantineError() error {
	if !d.waits() {
		return nil
	}
	return fmt.Errorf("%w: this node is quarantined: %s", router.ErrUnavailable, *d.quarantine.reason.Load())
}

// watchQuarantine polls until the quarantine is over, and then returns true. It returns false if there is none, or the node stops.
func (d *Duplicates) watchQuarantine(g *gossip.Gossip) bool {
	if !d.Quarantined() {
		return false
	}
	c := clearance{single: d.quarantine.single}
	for range routine.Ticks(d.proc.Context(), quarantinePoll) {
		g.Exchange()
		second, company := d.findSecond(g.DuplicateAddrs()), findsMembers(d.proc.Identity(), g)
		if d.proc.Context().Err() != nil {
			break
		}
		c.poll(second != "", company)
		d.explain(second, company)
		if d.advance(&c); !d.Quarantined() {
			return true
		}
	}
	return false
}

// explain updates the reason of the quarantine, and logs it if that is a second process.
func (d *Duplicates) explain(second string, company bool) {
	reason := "no second process of its identity was found yet"
	switch {
	case second != "":
		reason = "a second process may run from a copy of its data directory, at " + second + "; neither votes until one of them is stopped permanently"
	case !company:
		reason = "it has a new address and finds no other member; " + joinRemedy
	}
	if old := d.quarantine.reason.Swap(&reason); second != "" && *old != reason {
		d.proc.Logger.Warn("this node is quarantined: "+reason, "data_dir", d.proc.DataDir)
	}
}

// advance lets the node take part as far as c allows.
func (d *Duplicates) advance(c *clearance) {
	if d.proc.Context().Err() != nil {
		return
	}
	if c.mayLead() && d.quarantine.at() == silent {
		d.quarantine.stage.Store(int32(alone))
		d.executor.Resume()
	}
	if c.mayVote() {
		d.quarantine.stage.Store(int32(voting))
		d.proc.Logger.Info("no second process of this node was found: it votes", "addr", d.peerAddr)
	}
}

// findSecond returns where a second process of this node runs, or may run, "" if there is no sign of one. It asks at the
// address that the cluster state has for this node, where other members gossip that it is, and where one was found before: gossip
// may forget one of two addresses for a while. If it finds one that is not quarantined, this node stops.
func (d *Duplicates) findSecond(gossiped []string) string {
	ctx, cancel := context.WithTimeout(d.proc.Context(), quarantinePoll)
	defer cancel()
	var asks sync.WaitGroup
	var found atomic.Pointer[string]
	ask := func(addr string, gossiped bool) {
		asks.Go(func() {
			if d.mayRunAt(ctx, addr, gossiped) {
				found.Store(&addr)
			}
		})
	}
	for _, addr := range gossiped {
		ask(addr, true)
	}
	for _, addr := range append(d.quarantine.seconds, d.quarantine.former) {
		if addr != "" && !slices.Contains(gossiped, addr) {
			ask(addr, false)
		}
	}
	asks.Wait()
	second := found.Load()
	if by := d.quarantine.askedBy.Swap(nil); by != nil {
		second = by
	}
	if second == nil {
		return ""
	}
	if !slices.Contains(d.quarantine.seconds, *second) {
		d.quarantine.seconds = append(d.quarantine.seconds, *second)
	}
	return *second
}

// mayRunAt reports whether a second process of this node runs at addr, or may run there. One that does not answer may be
// paused, and keeps its promises when it goes on. One that this node cannot reach may run if other members gossip that it is
// alive.
func (d *Duplicates) mayRunAt(ctx context.Context, addr string, gossiped bool) bool {
	who, err := d.ask(ctx, addr)
	switch {
	case errors.Is(err, errNoConnection):
		return gossiped
	case err != nil:
		return errors.Is(err, errNoAnswer)
	case !d.isDuplicate(who):
		return false
	case !who.Waits:
		d.proc.Fail(d.duplicateError("it runs already, at " + addr))
	}
	return true
}
