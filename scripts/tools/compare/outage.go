package main

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringkv/ringkv/api"
)

const (
	interval   = 500 * time.Millisecond // in which commits are counted around a fault
	beforeTime = 3 * interval           // in which the rate before a fault is measured, after the warm-up
	backShare  = 0.7                    // of the rate before a fault: from here on the rate counts as back
)

// outage is what the clients of the other nodes see when one node fails.
type outage struct {
	before, after float64 // commits a second; the latter in the last second
	back          float64 // seconds from the fault until the rate is back; +Inf if it is not back at the end
	unknown       int     // outcomes of requests to the other nodes
}

// outageTable kills or freezes each node in turn, beside carts. No route tells which node leads the metadata group. But that node keeps
// the lead until its own turn comes, so at least one row of each fault hits it.
func outageTable(ctx context.Context, cfg *config) (*table, error) {
	t := &table{about: "a node fails", columns: []column{
		{"operations/s before", func(r *result) float64 { return r.outage.before }, "%.0f"},
		{"in the last second", func(r *result) float64 { return r.outage.after }, "%.0f"},
		{"rate is back after", func(r *result) float64 { return r.outage.back }, "%.1f s"},
		{"unknown at other nodes", func(r *result) float64 { return float64(r.outage.unknown) }, "%.1f"},
		refused, longest,
	}}
	var crowds []crowd
	for _, fault := range []struct {
		row    string
		signal syscall.Signal
	}{{rowKill, syscall.SIGKILL}, {rowFreeze, syscall.SIGSTOP}} {
		for victim := 0; victim < localNodes && cfg.wants(fault.row); victim++ {
			crowds = append(crowds, crowd{fmt.Sprintf("%s n%d", fault.row, victim+1), cfg.turn(clients), duringOutage(victim, fault.signal)})
		}
	}
	return t, cfg.withBuilds(ctx, localNodes, func(shops []shop) error { return cfg.measureTrade(ctx, t, shops, &cart, crowds) })
}

// duringOutage sends a signal to one node when the measured time begins, and revives the node after it. At the signal, clients give up
// their requests to that node and use only the others, as behind a load balancer that notices the fault at once.
func duringOutage(victim int, signal syscall.Signal) buyers {
	return func(ctx context.Context, c *cluster, tr *trade, l load) (*result, error) {
		n := c.nodes[victim]
		others := &cluster{system: c.system, nodes: slices.Delete(slices.Clone(c.nodes), victim, victim+1)}
		atVictim, err := c.system.open([]string{n.addr})
		if err != nil {
			return nil, err
		}
		defer atVictim.close()
		atOthers, err := c.system.open(others.addrs())
		if err != nil {
			return nil, err
		}
		defer atOthers.close()

		counted := time.Now().Add(l.warmup)
		commits := make([]atomic.Int64, (beforeTime+l.duration)/interval)
		var unknown atomic.Int64
		alive, fail := context.WithCancel(ctx)
		defer fail()
		l.warmup += beforeTime
		l.step = func(ctx context.Context, w *worker) (err error) {
			if alive.Err() == nil && w.rand.IntN(len(c.nodes)) == 0 {
				err = post(alive, atVictim, tr.draw(w))
			} else if err = post(ctx, atOthers, tr.draw(w)); errors.Is(err, api.ErrUnknownOutcome) && unknown.Add(1) == 1 {
				say("the first unknown outcome at another node:", err.Error())
			}
			if since := time.Since(counted); err == nil && since >= 0 && int(since/interval) < len(commits) {
				commits[since/interval].Add(1)
			}
			return err
		}
		var fault sync.WaitGroup
		var notSent error
		fault.Go(func() {
			if sleep(alive, l.warmup) {
				notSent = n.process.Process.Signal(signal)
				fail()
			}
		})
		r, err := l.run(ctx, others, []store{atOthers})
		fail()
		fault.Wait()
		if err != nil && !errors.Is(err, errNoSuccess) || notSent != nil { // a rate of 0 is a result
			return nil, errors.Join(err, notSent)
		}
		rates := make([]float64, len(commits))
		for i := range commits {
			rates[i] = float64(commits[i].Load()) / interval.Seconds()
		}
		say(fmt.Sprintf("commits a second, in steps of %v: %.0f, then %.0f", interval, rates[:beforeTime/interval], rates[beforeTime/interval:]))
		r.outage = judgeOutage(rates[:beforeTime/interval], rates[beforeTime/interval:])
		r.outage.unknown = int(unknown.Load())
		return r, others.revive(ctx, n, signal)
	}
}

// judgeOutage takes the rate of each interval before and after a fault.
func judgeOutage(before, after []float64) outage {
	o := outage{before: mean(before), after: mean(after[len(after)-int(time.Second/interval):])}
	for i, rate := range after {
		switch {
		case rate >= backShare*o.before:
		case i == len(after)-1:
			o.back = math.Inf(1)
		default:
			o.back = float64(i+1) * interval.Seconds()
		}
	}
	return o
}

func mean(values []float64) float64 {
	sum := 0.0
	for _, v := range values {
		sum += v
	}
	return sum / float64(len(values))
}

// revive brings n back after a signal, and waits until the nodes of c see that it leads its share of the partitions.
func (c *cluster) revive(ctx context.Context, n *node, signal syscall.Signal) (err error) {
	ctx, cancel := context.WithTimeout(ctx, startTimeout)
	defer cancel()
	if signal == syscall.SIGSTOP {
		err = n.process.Process.Signal(syscall.SIGCONT)
	} else {
		_, err = n.restart(ctx)
	}
	if err != nil {
		return err
	}
	return c.system.settle(ctx, append(c.addrs(), n.addr))
}
