package offline

import (
	"bytes"
	"errors"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
)

// losses is what a node's engine had lost before Salvage made the remains readable.
type losses struct {
	ranges    []engine.KeyRange
	strict    engine.View // still refuses the keys whose newest version may be lost; nil without ranges
	corrected [][]byte    // lost keys that were read from a damaged table, with one bit corrected
}

// uncover makes readable what is left in the lost ranges: older versions, and what the damaged tables have. The caller closes the result.
func (n *Node) uncover() (*losses, error) {
	l := &losses{ranges: n.lost()}
	e, ok := n.Engine.(*badgerdb.Engine)
	if !ok || len(l.ranges) == 0 {
		return l, nil
	}
	for _, dir := range []string{n.Dir, n.temp} { // the node's damaged tables, and those that Open has found in the copy
		if dir == "" {
			continue
		}
		keys, err := e.Glean(datadir.Damaged(dir))
		if err != nil {
			return l, err
		}
		l.corrected = append(l.corrected, keys...)
	}
	n.metaCorrected = slices.ContainsFunc(l.corrected, func(key []byte) bool {
		return len(key) > layout.PrefixBytes && layout.Bucket(key[layout.PrefixBytes-1]) == layout.BucketMeta
	})
	l.strict = e.View()
	return l, e.ForgetLost(engine.KeyRange{})
}

func (l *losses) close() {
	if l.strict != nil {
		l.strict.Close()
	}
}

// hides reports whether the newest version of a key may be lost.
func (l *losses) hides(key []byte) bool {
	if !engine.InAny(l.ranges, key) || slices.ContainsFunc(l.corrected, func(k []byte) bool { return bytes.Equal(k, key) }) {
		return false
	}
	if l.strict == nil {
		return true
	}
	_, err := l.strict.Get(key)
	return err != nil && !errors.Is(err, engine.ErrNotFound)
}

// damage is what is wrong with the state of a replica, and what Salvage has done about it.
type damage struct {
	losses                     // within the replica's layout.StateRange
	metaLost bool              // its Meta may be older than its other records, or is missing
	found    layout.Meta       // before any patch
	cause    error             // for the report
	doubt    []engine.KeyRange // the lost ranges that no other replica had as of the same entry

	guessed    [][]byte        // those of corrected that no other replica had
	torn       map[string]bool // engine keys of items that were dropped, because their chunks may be of different writes
	journals   []string        // whose newest entries were computed from keys in doubt
	unreplayed bool            // the state machine cannot run, so only the plain puts and deletes of the log were applied
}

// margin returns by how much the versions that the partition has given out may exceed its newest one.
func (d *damage) margin() command.Version {
	if d.metaLost || len(d.doubt) > 0 {
		return versionMargin
	}
	return 0
}

// sure reports whether the replica has the newest version of an engine key, or knows that there is none.
func (m *member) sure(key []byte) bool {
	d := m.damage
	return d == nil || !d.torn[string(key)] && (!engine.InAny(d.doubt, key) || !d.hides(key))
}

func (m *member) metaLost() bool { return m.damage != nil && m.damage.metaLost }

// openRemains opens whatever a node has of a partition, after uncover. It returns errNoReplica if that is nothing.
func (n *Node) openRemains(id ring.PartitionID, all *losses) (*member, error) {
	m, err := n.newMember(id)
	if err != nil {
		return nil, err
	}
	metaLost, err := m.checkMeta(all)
	if err != nil {
		return nil, err
	}
	installed, err := n.finishInstall(id)
	if installed {
		all, metaLost = &losses{}, false
	}
	if err == nil {
		err = m.open()
	}
	state := stateRange(id)
	d := &damage{losses: *all, metaLost: metaLost}
	d.ranges, d.cause = engine.Intersect(all.ranges, state), &lossError{id, lostIn(all.ranges, id)}
	switch lost := len(d.ranges) > 0 || d.metaLost; {
	case errors.Is(err, errNoReplica) && !d.metaLost:
		return nil, err
	case err == nil && !lost && (n.unlisted || len(lostIn(all.ranges, id)) > 0):
		err = m.verify() // the damage, if any, has no known place, or is in a Meta with a corrected bit
	}
	if err != nil && !errors.Is(err, errNoReplica) && (len(d.ranges) == 0 && !d.metaLost || errors.Is(err, errInstalling)) {
		d.losses, d.cause = losses{ranges: []engine.KeyRange{state}}, err
	}
	if m.part == nil {
		d.metaLost = !m.readMeta() || d.metaLost
	}
	if d.doubt = d.ranges; len(d.ranges) > 0 || d.metaLost {
		m.damage, d.found = d, m.meta()
	}
	if err := m.readLog(); err != nil {
		return nil, err
	}
	if m.stored.Applied == 0 && m.last.index == 0 && !m.hasItems() {
		return nil, errNoReplica
	}
	return m, nil
}

// checkMeta reports whether the newest Meta of a replica, or the marker that replaced it, may be lost.
func (m *member) checkMeta(all *losses) (lost bool, err error) {
	marker := layout.MetaKey(m.id, layout.MetaMarker)
	switch {
	case all.hides(layout.MetaKey(m.id, layout.MetaRecord)):
		return true, nil
	case !all.hides(marker):
		return false, nil
	case !m.readMeta():
		return true, nil
	}
	b := m.node.Engine.Batch() // a marker beside a Meta is an old one, whose deletion is lost
	return false, errors.Join(b.Delete(marker), b.Commit())
}

func (m *member) verify() error {
	v := m.node.Engine.View()
	defer v.Close()
	return storage.Verify(v, m.id)
}

// readMeta is open for a replica whose state machine cannot be opened. It reports whether there is a Meta.
func (m *member) readMeta() bool {
	v := m.node.Engine.View()
	defer v.Close()
	at, _ := layout.ReadMeta(v, m.id) // zero after an error
	m.reset(at)
	return at.Applied > 0
}

func (m *member) hasItems() (found bool) {
	v := m.node.Engine.View()
	defer v.Close()
	items := bucketRange(m.id, layout.BucketItem, layout.BucketItem)
	err := v.Scan(items.Start, items.End, true, func(_, _ []byte) (bool, error) {
		found = true
		return false, nil
	})
	return found || err != nil
}

// value returns the value of an item. It returns engine.ErrCorrupt if a lost range may have had a newer version of only some of its records.
func (m *member) value(r engine.Reader, itemKey []byte, item *layout.Item) ([]byte, error) {
	key, records := itemKey[layout.PrefixBytes:], [][]byte{itemKey}
	value, err := item.Value(r, m.id, key)
	if err != nil || !item.Chunked {
		return value, err
	}
	for chunk := range item.ChunkCount() {
		records = append(records, layout.ItemChunkKey(m.id, key, chunk))
	}
	if !slices.ContainsFunc(records, func(k []byte) bool { return !m.sure(k) }) {
		return value, nil
	}
	if v, ok := r.(engine.CommitComparer); ok {
		if together, err := v.WrittenTogether(records); together || err != nil {
			return value, err
		}
	}
	return nil, engine.Corruptf("the chunks of %q may be of different writes", key)
}

// guardedEngine is an engine whose batches refuse to read some ranges.
type guardedEngine struct {
	engine.Engine
	lost []engine.KeyRange
}

func (e guardedEngine) Batch() engine.Batch { return guardedBatch{e.Engine.Batch(), e.lost} }

type guardedBatch struct {
	engine.Batch
	lost []engine.KeyRange
}

var errGuarded = fmt.Errorf("%w: an entry needs a lost record", engine.ErrCorrupt)

func (b guardedBatch) Get(key []byte) ([]byte, error) {
	if engine.InAny(b.lost, key) {
		return nil, errGuarded
	}
	return b.Batch.Get(key)
}

func (b guardedBatch) Scan(start, end []byte, keysOnly bool, fn func(key, value []byte) (bool, error)) error {
	if slices.ContainsFunc(b.lost, engine.KeyRange{Start: start, End: end}.Overlaps) {
		return errGuarded
	}
	return b.Batch.Scan(start, end, keysOnly, fn)
}
