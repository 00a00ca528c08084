package offline

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// Options say how to open a directory.
type Options struct {
	Temp   string          // where the copy goes; default: os.TempDir
	Copied func(bytes int) // called for every piece that was copied; default: not called
}

// Node is a stopped node. Its files are a copy, which may be changed.
type Node struct {
	Dir     string
	Name    string      // Dir if the identity is damaged
	ID      ring.NodeID // 0 if the identity is damaged
	Cluster string      // ID of its cluster, empty if the identity is damaged

	IdentityDamage error     // what is wrong with the identity
	LastWrite      time.Time // when it last wrote to its raft log, by the clock of its machine

	Engine engine.Engine
	Log    *raftlog.Log // nil if it cannot be read
	// LogDamage says what is wrong with the raft log. The state machines are usable without it, but lack the newest entries.
	LogDamage error
	// Snapshot opens a received snapshot.
	Snapshot func(name string) (io.ReadCloser, error)

	// tableDamage names the first damaged table. Engine has the intact blocks of all tables, and refuses to read lost keys.
	tableDamage error
	// engineDamage says why a node refuses the engine's directory. Engine then has the tables that were found.
	engineDamage error
	// logCorrected names the first flipped bit of the raft log, which is corrected in the copy.
	logCorrected  error
	metaCorrected bool // the bookkeeping of a replica was read from a damaged table, with one bit corrected
	unlisted      bool // the manifest is lost, so the tables may contradict each other

	temp  string
	locks []io.Closer
}

// Open opens the data directory of a stopped node. Errors: ErrInUse, *DamageError, and others that name the directory.
func Open(ctx context.Context, dir string, o Options) (*Node, error) {
	o.Temp = cmp.Or(o.Temp, os.TempDir())
	if o.Copied == nil {
		o.Copied = func(int) {}
	}
	if err := checkLayout(dir); err != nil {
		return nil, err
	}
	n := &Node{Dir: dir, Snapshot: func(name string) (io.ReadCloser, error) {
		return os.Open(filepath.Join(datadir.Snapshots(dir), filepath.Base(name)))
	}}
	err := n.open(ctx, &o)
	if err == nil {
		return n, nil
	}
	if damage := damageOf(err, n.temp, dir); damage != nil {
		err = damage
	}
	return nil, errors.Join(fmt.Errorf("%s: %w", dir, err), n.Close())
}

// checkLayout explains what is wrong if dir is not the data directory of a member.
func checkLayout(dir string) error {
	entries, err := os.ReadDir(dir)
	switch {
	case err != nil:
		return err
	case len(entries) == 0:
		return fmt.Errorf("%s is empty: it has nothing of a node", dir)
	}
	if info, err := os.Stat(datadir.Engine(dir)); err != nil || !info.IsDir() {
		return fmt.Errorf("%s is not the data directory of a node, because it has no directory %s: name the directory that serve got as --data-dir",
			dir, datadir.Engine(""))
	}
	return nil
}

func (n *Node) open(ctx context.Context, o *Options) (err error) {
	if n.locks, err = lock(n.Dir); err != nil {
		return err
	}
	if err := checkRoom(n.Dir, o.Temp); err != nil {
		return err
	}
	if n.temp, err = os.MkdirTemp(o.Temp, "ringkv-offline-"); err != nil {
		return err
	}
	c := copier{ctx: ctx, copied: o.Copied, buf: make([]byte, 256<<10)}
	if err := n.identify(&c); err != nil {
		return err
	}
	c.unreadable = nil
	if err := c.directory(datadir.RaftLog(n.Dir), datadir.RaftLog(n.temp)); err != nil {
		return err
	}
	if n.readLastWrite(); c.unreadable != nil { // zeros at the end of the log would pass for a torn write
		n.LogDamage = c.unreadable
	}
	if err := c.directory(datadir.Engine(n.Dir), datadir.Engine(n.temp)); err != nil {
		return err
	}
	if err := n.openEngine(); err != nil {
		return err
	}
	return n.openLog()
}

// openEngine opens the copy of the engine. Damage is kept in tableDamage and engineDamage.
func (n *Node) openEngine() error {
	c := badgerdb.Config{Dir: datadir.Engine(n.temp), Aside: datadir.Damaged(n.temp), Logger: slog.New(slog.DiscardHandler)}
	e, err := badgerdb.Open(c)
	if damage := damageOf(err, n.temp, n.Dir); damage != nil {
		n.tableDamage, c.Salvage = damage, true
		e, err = badgerdb.Open(c)
	}
	if damage := damageOf(err, n.temp, n.Dir); damage != nil {
		if n.engineDamage = damage; n.tableDamage.Error() == damage.Error() {
			n.tableDamage = nil
		}
		if n.unlisted, err = badgerdb.Rebuild(c.Dir); err == nil {
			e, err = badgerdb.Open(c)
		}
	}
	switch {
	case err == nil:
		n.Engine = e
	case errors.Is(err, errors.ErrUnsupported):
		err = errors.New(strings.ReplaceAll(err.Error(), n.temp, n.Dir))
	}
	return err
}

// identify reads whose directory it is. The rest is usable without that.
func (n *Node) identify(c *copier) error {
	const name = "node.json"
	n.Name = n.Dir
	err := c.file(filepath.Join(n.Dir, name), filepath.Join(n.temp, name))
	if errors.Is(err, fs.ErrNotExist) {
		n.IdentityDamage = &DamageError{File: filepath.Join(n.Dir, name), Reason: "the file is missing"}
		return nil
	}
	if err != nil {
		return err
	}
	id, err := datadir.Load(n.temp, "")
	switch {
	case err != nil:
		n.IdentityDamage = &DamageError{File: filepath.Join(n.Dir, name), Reason: "wrong checksum"}
	case !id.Member():
		return errors.New("the node never became a member of a cluster, so it has no data")
	default:
		n.Name, n.ID, n.Cluster = id.Name, id.Node, id.ClusterID
	}
	return nil
}

// readLastWrite takes the time of the newest segment.
func (n *Node) readLastWrite() {
	entries, _ := os.ReadDir(datadir.RaftLog(n.Dir)) // openLog reports that it is missing
	for _, e := range entries {
		if info, err := e.Info(); err == nil && filepath.Ext(e.Name()) == ".seg" && info.ModTime().After(n.LastWrite) {
			n.LastWrite = info.ModTime()
		}
	}
}

// openLog opens the raft log. Damage is kept in LogDamage.
func (n *Node) openLog() error {
	v := n.Engine.View()
	record, err := layout.DurableLogRecord(v)
	v.Close()
	if err != nil && !errors.Is(err, engine.ErrCorrupt) { // if the number is lost, the log counts as far as it goes
		return err
	}
	if err := n.tryLog(record); err != nil || n.Log != nil {
		return err
	}
	// The second attempt takes the log as far as it goes. So the copy must lose its witness, whose name is that of package raftlog.
	if err := os.Remove(filepath.Join(datadir.RaftLog(n.temp), "SYNCED")); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return n.tryLog(0)
}

// tryLog opens a raft log that must reach a record. It keeps damage in LogDamage, and returns every other error.
func (n *Node) tryLog(leastRecord uint64) error {
	err := n.openCorrectedLog(leastRecord)
	if damage := damageOf(err, n.temp, n.Dir); damage != nil {
		n.LogDamage = damage
		return nil //nolint:nilerr // damage is a result
	}
	if errors.Is(err, raftlog.ErrNoLog) {
		n.LogDamage = &DamageError{File: datadir.RaftLog(n.Dir), Reason: "it has no segments"}
		return nil
	}
	return err
}

// openCorrectedLog opens the copy of the raft log, after it has corrected the records in which one bit is flipped.
func (n *Node) openCorrectedLog(leastRecord uint64) (err error) {
	for {
		n.Log, err = raftlog.Open(raftlog.OS(), datadir.RaftLog(n.temp), raftlog.Options{MustExist: true, MinRecord: leastRecord})
		damage, ok := errors.AsType[*raftlog.CorruptError](err)
		if !ok {
			return err
		}
		segment, _ := os.ReadFile(damage.File) // it may be missing
		if !raftlog.CorrectBit(segment, damage.Offset) {
			return err
		}
		if n.logCorrected == nil {
			n.logCorrected = damageOf(err, n.temp, n.Dir)
		}
		if err := os.WriteFile(damage.File, segment, 0o600); err != nil {
			return err
		}
	}
}

// Close removes the copy.
func (n *Node) Close() error {
	var err error
	if n.Log != nil {
		err = n.Log.Close()
	}
	if n.Engine != nil {
		err = errors.Join(err, n.Engine.Close())
	}
	if n.temp != "" {
		err = errors.Join(err, os.RemoveAll(n.temp))
	}
	return errors.Join(err, closeAll(n.locks))
}
