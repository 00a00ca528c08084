//go:build unix

package wholetest

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/workload"
)

const patience = 5 * time.Second // of the operator, for a request

func (w *world) joinOne() bool {
	if len(w.nodes) >= w.maxNodes() || len(w.filter((*node).present)) >= w.maxPresent() {
		return false
	}
	n := w.join()
	if w.rng.IntN(3) == 0 {
		w.awaitAdmission(n)
		time.Sleep(between(w.rng, 0, 4*w.shape.fsync+8*w.shape.latency))
		w.event("%v loses its power", n)
		w.kill(n, true)
	}
	return true
}

// awaitAdmission waits until n is a member, for two seconds at most.
func (w *world) awaitAdmission(n *node) {
	for end := time.Now().Add(2 * time.Second); !n.process.isMember() && time.Now().Before(end); {
		time.Sleep(w.shape.latency)
	}
}

func (w *world) join() *node {
	addrs := w.gossipAddrs()
	n := w.addNode()
	n.join, w.changed = addrs, true
	w.event("%v joins in zone %q", n, n.zone)
	w.start(n)
	return n
}

// maySpare reports whether one node fewer may take replicas. While data is destroyed, groups must not shrink.
func (w *world) maySpare() bool {
	least := 1
	if w.destroyed || w.flipped != nil {
		least = w.replicas
	}
	return len(w.filter((*node).takesReplicas)) > least
}

// drainOne drains a node, or ends its drain.
func (w *world) drainOne() bool {
	n := w.any(func(n *node) bool { return n.present() && !n.mayLeave && (n.drained || w.maySpare()) })
	if n == nil {
		return false
	}
	n.drained, w.changed = !n.drained, true
	w.tell(n)
	return true
}

func (w *world) removeOne() bool {
	n := w.any(func(n *node) bool { return n.isSettled() && (n.drained || w.maySpare()) })
	if n == nil || w.destroyed { // the name of a replaced disk may stand for two members
		return false
	}
	n.removed, w.changed = true, true
	w.tell(n)
	return true
}

// turnover moves the replicas to new nodes while one of the old ones is away.
func (w *world) turnover() bool {
	old := w.filter((*node).takesReplicas)
	if len(old) < 2 || len(old) > 4 || len(w.nodes)+len(old) > w.maxNodes() || len(w.filter((*node).present)) > 5 || !w.makeWhole() {
		return false
	}
	away := pick(w.rng, old...)
	w.event("kill %v", away)
	w.kill(away, false)
	for range len(old) - 1 {
		w.join()
	}
	w.pass(between(w.rng, 3*time.Second, 10*time.Second))
	for _, n := range old {
		if n != away && n.takesReplicas() {
			n.drained = true
			w.tell(n)
		}
	}
	w.pass(between(w.rng, 5*time.Second, 20*time.Second))
	return true
}

// tell asks some node once for what the operator wants of n. If that fails, makeWhole asks again.
func (w *world) tell(n *node) {
	at := w.any((*node).running)
	if at == nil {
		return
	}
	c, err := at.admin.Cluster(w.within(patience))
	if m, ok := member(c, n.name); err == nil && ok {
		w.tellAt(at, n, m.ID)
	}
}

func (w *world) tellAt(at, n *node, id string) error {
	verb, call := "refill", at.admin.RefillNode
	switch {
	case n.removed:
		verb, call, n.mayLeave = "remove", at.admin.RemoveNode, true
	case n.drained:
		verb, call = "drain", at.admin.DrainNode
	}
	_, err := call(w.within(patience), id)
	w.event("%s %v, asked at %v: %v", verb, n, at, err)
	return err
}

// member finds the member with a name that has not left.
func member(c api.Cluster, name string) (api.Node, bool) {
	i := slices.IndexFunc(c.Nodes, func(m api.Node) bool { return m.Name == name && m.State != api.NodeLeft })
	if i < 0 {
		return api.Node{}, false
	}
	return c.Nodes[i], true
}

// token is an access token whose creation was acknowledged.
type token struct {
	api.Token
	revoked, maybeRevoked bool
}

// revokeToken revokes a token, if there is one, and creates the next.
func (w *world) revokeToken() bool {
	return w.shape.tls && w.withRunning(func(at *node) {
		if len(w.tokens) > 0 {
			t := w.tokens[len(w.tokens)-1]
			err := at.admin.RevokeToken(w.within(patience), t.ID)
			t.maybeRevoked, t.revoked = true, t.revoked || err == nil
			w.event("revoke token %s at %v: %v", t.ID, at, err)
		}
		w.addToken(at)
	})
}

// checkTokens returns an error if n accepts a revoked token, or refuses a valid one.
func (w *world) checkTokens(n *node) error {
	for _, t := range w.tokens {
		c := w.newClient(w.desk, client.Config{Nodes: []string{n.http()}, Direct: true, Token: t.Token.Token})
		_, err := c.Cluster(w.within(patience))
		c.Close()
		switch {
		case t.revoked && !errors.Is(err, client.ErrUnauthorized):
			return fmt.Errorf("%v does not refuse the revoked token %s: %v", n, t.ID, err)
		case !t.maybeRevoked && err != nil:
			return fmt.Errorf("%v refuses the token %s: %v", n, t.ID, err)
		}
	}
	return nil
}

// backup is a file, and when it was taken.
type backup struct {
	file       []byte
	began, end time.Duration
}

// takeBackup takes one backup or several: few meet a transaction that has committed in only some of its partitions.
func (w *world) takeBackup() bool {
	return w.withRunning(func(at *node) {
		for range pick(w.rng, 1, 2, 10) {
			w.takeBackupAt(at)
		}
	})
}

func (w *world) takeBackupAt(at *node) {
	w.awaitFsync(at)
	_ = w.backUp(at, 20*time.Second) // faults may prevent it
}

// backUp takes a backup, and keeps it for checkBackups.
func (w *world) backUp(at *node, within time.Duration) error {
	b := &backup{began: w.now()}
	stream, err := at.admin.Backup(w.within(within), "")
	if err == nil {
		b.file, err = io.ReadAll(stream)
		stream.Close()
	}
	if err == nil {
		_, _, err = backupfile.Verify(bytes.NewReader(b.file), func(*backupfile.Header, int) {})
	}
	w.event("backup at %v: %d bytes, %v", at, len(b.file), err)
	if b.end = w.now(); err == nil {
		w.backups = append(w.backups, b)
	}
	return err
}

// checkBackups requires that each backup is one read of all keys while it was taken. It reads their files, and restores only the last
// one. A restore skips the keys that have expired since, so only the file shows that the backup had them.
func (w *world) checkBackups() {
	for _, b := range w.backups {
		if values, err := workload.ValuesOf(b.file); err != nil {
			w.fail("read a backup that verifies: %v", err)
		} else {
			w.load.SawSnapshot(values, b.began, b.end)
		}
	}
	if n := len(w.backups); n > 0 {
		w.restore(w.backups[n-1])
	}
}

// restore restores a backup into a new cluster of one node, and reads that.
func (w *world) restore(b *backup) {
	n := w.addNode()
	w.event("restore the backup of %v into the new cluster of %v", b.began, n)
	w.start(n)
	if err := w.await(func() error { return w.checkReady(n) }); err != nil {
		w.fail("the new cluster does not start: %v", err)
		return
	}
	if err := w.restoreInto(n, b.file); err != nil {
		w.fail("restore a backup that verifies: %v", err)
		return
	}
	values := map[string][]byte{}
	for item, err := range n.admin.List(w.within(time.Minute), client.ListOptions{}) {
		if err != nil {
			w.fail("list the restored keys: %v", err)
			return
		}
		values[item.Key] = item.Value
	}
	w.load.SawRestored(values, b.began, b.end, w.now()-b.end+time.Second) // a header has whole seconds
	w.compareIndexesAt(n)
	w.add("restored backups", 1)
}
