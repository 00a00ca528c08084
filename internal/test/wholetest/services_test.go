//go:build unix

package wholetest

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/test/memnet"
	"github.com/ringkv/ringkv/internal/test/workload"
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
// faults end first, because any problem satisfies the oracle.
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

// suspendOnce asks once for a suspension. Faults may leave it half done.
func (w *world) suspendOnce() bool {
	return w.withRunning(func(at *node) {
		_, err := at.admin.Suspend(w.within(patience))
		w.event("suspend, asked at %v: %v", at, err)
		w.suspended = true
		if err == nil {
			w.add("suspensions that were acknowledged", 1)
		}
	})
}

// endSuspension asks a node once, if the cluster may be suspended. It may be so until it is whole: a request that has failed can arrive late.
func (w *world) endSuspension(at *node) error {
	if !w.suspended || at == nil {
		return nil
	}
	err := at.admin.EndSuspension(w.within(patience))
	w.event("end the suspension, asked at %v: %v", at, err)
	return err
}

const limitToken = "limit-token"

// useLoadToken gives all clients of a run that may set a limit one token, which has none yet.
func (w *world) useLoadToken() {
	if !w.shape.tls || !slices.Contains(w.shape.actions, limitToken) {
		return
	}
	created, err := w.nodes[0].admin.CreateToken(w.within(patience), api.TokenRequest{Name: "load", Admin: true})
	w.must(err)
	w.loadToken, w.loadTokenID = created.Token, created.ID
	w.pass(revocationTime) // until all nodes know it
}

// limitToken limits the work of the workload, the archiver and the consumer group. The limit ends when the cluster is made whole.
func (w *world) limitToken() bool {
	return w.loadTokenID != "" && w.withRunning(func(at *node) {
		limit := pick[int64](w.rng, 1, 10, 50, 200)
		err := at.admin.LimitToken(w.within(patience), w.loadTokenID, limit)
		w.event("limit the clients' token to %d, asked at %v: %v", limit, at, err)
		w.limited = true
	})
}

// endLimit is like endSuspension.
func (w *world) endLimit(at *node) error {
	if !w.limited {
		return nil
	}
	return at.admin.LimitToken(w.within(patience), w.loadTokenID, 0)
}

// liveRestore is a restore of some keys of a backup beside those that the cluster has.
type liveRestore struct {
	file         []byte
	prefix, into string
	acknowledged bool
}

// restoreLive restores keys of the last backup: those of the consumer group in their place, where that must change nothing, or some under
// a new prefix.
func (w *world) restoreLive() bool {
	return w.withRunning(func(at *node) {
		if len(w.backups) == 0 || w.rng.IntN(2) == 0 {
			w.takeBackupAt(at)
		}
		if len(w.backups) == 0 {
			return
		}
		r := &liveRestore{file: w.backups[len(w.backups)-1].file, prefix: groupPrefix + "journals/"}
		if w.rng.IntN(3) > 0 {
			r.prefix, r.into = pick(w.rng, r.prefix, "old/"), fmt.Sprintf("restored/%d/", len(w.liveRestores))
			w.liveRestores = append(w.liveRestores, r)
		}
		_ = w.sendRestore(at, r) // checkLiveRestores repeats it
	})
}

func (w *world) sendRestore(at *node, r *liveRestore) error {
	done, err := at.admin.ImportBackup(w.within(20*time.Second), bytes.NewReader(r.file), r.prefix, r.into)
	w.event("restore %s into %q at %v: %d keys, %v", r.prefix, r.into, at, done.Keys, err)
	if errors.Is(err, api.ErrInternal) || errors.Is(err, client.ErrInvalid) || done.Journals != nil && len(done.Journals.Restarted) > 0 {
		w.fail("a live restore: %+v, %v", done.Journals, err)
	}
	r.acknowledged = err == nil
	return err
}

// checkLiveRestores repeats the restores that have failed. Each new prefix must then have exactly the keys of its backup.
func (w *world) checkLiveRestores() {
	at := w.any((*node).running)
	for _, r := range w.liveRestores {
		values, err := workload.ValuesOf(r.file)
		w.must(err)
		maps.DeleteFunc(values, func(key string, _ []byte) bool { return !strings.HasPrefix(key, r.prefix) })
		if !r.acknowledged {
			err = w.await(func() error { return w.sendRestore(at, r) })
		}
		if err == nil {
			err = w.await(func() error { return w.compareRestored(at, r, values) })
		}
		if err != nil {
			w.fail("the live restore of %s into %s: %v", r.prefix, r.into, err)
		}
		w.add("live restores that equal their backups", 1)
	}
}

func (w *world) compareRestored(at *node, r *liveRestore, want map[string][]byte) error {
	got := map[string][]byte{}
	for item, err := range at.admin.List(w.within(patience), client.ListOptions{Prefix: r.into}) {
		if err != nil {
			return err
		}
		got[r.prefix+strings.TrimPrefix(item.Key, r.into)] = item.Value
	}
	if !maps.EqualFunc(got, want, bytes.Equal) {
		return fmt.Errorf("its %d keys differ from the %d of the backup", len(got), len(want))
	}
	return nil
}
