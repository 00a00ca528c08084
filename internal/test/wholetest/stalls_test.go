//go:build unix

package wholetest

import (
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/test/memnet"
)

// mayWait reports whether the run may still spend a minute on waiting for the oracle. The workload makes that cost seconds of CPU time.
func (w *world) mayWait() bool {
	const most = 3
	w.waits++
	return w.waits <= most
}

// linger lets the present faults last for so long that health must show them.
func (w *world) linger() bool {
	if !w.mayWait() {
		return false
	}
	d := between(w.rng, oracleGrace+4*oracleInterval, 2*oracleGrace)
	w.event("nothing changes for %v", d.Round(time.Second))
	w.pass(d)
	return true
}

// stall stops the progress of the consumer group, the archive or the standby for so long that health must show it. Half the time all other
// faults end first, so that health must name the cause.
func (w *world) stall() bool {
	if !w.mayWait() {
		return false
	}
	if w.rng.IntN(2) == 0 {
		w.makeWhole()
	}
	d := maxLag + oracleGrace + 6*oracleInterval
	stalls := map[string]func(){
		"the function of the consumer group hangs":      func() { w.group.hangsUntil.Store(int64(w.now() + d)) },
		"the workers of the consumer group are cut off": func() { w.cutOff(clientIP(groupHost), clientIP(groupHost+1)) },
	}
	if !w.large {
		stalls["the target of the archive is full"] = func() { w.load.FillArchive(d) }
		stalls["the archiver is cut off"] = func() { w.cutOff(clientIP(workers + 2)) }
	}
	if w.standby != nil {
		stalls["the follower of the standby is cut off"] = func() { w.standby.cutOff(clientIP(followerHost)) }
	}
	name := pick(w.rng, slices.Sorted(maps.Keys(stalls))...)
	w.event("%s", name)
	stalls[name]()
	w.pass(d)
	return true
}

// cutOff cuts hosts of clients from all nodes.
func (w *world) cutOff(hosts ...netip.Addr) {
	for _, host := range hosts {
		for _, n := range w.nodes {
			w.net.SetLink(host, n.ip, memnet.Link{Cut: true})
			w.net.SetLink(n.ip, host, memnet.Link{Cut: true})
		}
	}
}
