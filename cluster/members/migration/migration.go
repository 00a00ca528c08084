// Package migration keeps a node from running on a data directory below feature.Oldest, and raises such a directory on request.
//
// Raising is final, and it is dangerous beside running members of an older build: they stop when a member announces a level that they
// do not understand. So the package changes no file before it has looked for such members. DESIGN.md lists all migrations of stored data.
package migration

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/network/gossip"
	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/badgerdb"
	"github.com/ringkv/ringkv/storage/engine"
	"github.com/ringkv/ringkv/storage/layout"
	"github.com/ringkv/ringkv/storage/raftlog"
)

// NeededError is returned for a data directory below feature.Oldest. The directory is unchanged.
type NeededError struct {
	Dir   string
	Level feature.Level
}

func (e *NeededError) Error() string {
	return fmt.Sprintf(`data directory %s is at feature level %d, and this build needs level %d; the directory is unchanged.
If the cluster runs ringkv %s: start this node with that release again, run "ringkv upgrade finish", and then upgrade the nodes one by one.
If the other nodes already run this build: start this node with --migrate.
If the cluster runs an older release, migrate it, which cannot be undone:
  1. Take a backup with the old build, if it has the command "ringkv backup". Otherwise copy the data directories after step 2.
  2. Stop all nodes.
  3. Start all nodes with this build and --migrate (RINGKV_MIGRATE=true)`, e.Dir, e.Level, feature.Oldest, feature.OldestRelease)
}

// Check returns a *NeededError if the data directory of a member is below feature.Oldest. It changes no file.
func Check(fs raftlog.FS, dir string) error {
	err := raftlog.CheckLevel(fs, datadir.RaftLog(dir), feature.Oldest)
	if low, ok := errors.AsType[*raftlog.LevelError](err); ok {
		return &NeededError{Dir: dir, Level: low.Level}
	}
	return err
}

// Config is what Run needs. All fields are required.
type Config struct {
	Dir      string
	Identity datadir.Identity // of a member
	LogFS    raftlog.FS
	Log      raftlog.Options  // Run sets MinRecord
	Peers    transport.Config // says how to dial
	Gossip   gossip.Config    // finds the members that the directory does not name; Run sets KnownAddrs
	Logger   *slog.Logger
}

// Run raises the data directory to feature.Oldest, and does nothing to a newer one. It waits while a member answers that is below that
// level. If ctx ends meanwhile, the directory is unchanged.
//
// Run raises only the raft log. The engine and the cluster state follow the log when the node starts.
func Run(ctx context.Context, c Config) error {
	err := Check(c.LogFS, c.Dir)
	needed, ok := errors.AsType[*NeededError](err)
	if !ok {
		return err
	}
	var state *meta.State
	err = badgerdb.Peek(datadir.Engine(c.Dir), datadir.Scratch(c.Dir), func(v engine.View) (err error) {
		c.Log.MinRecord, err = layout.DurableLogRecord(v)
		if err != nil && !errors.Is(err, engine.ErrCorrupt) { // if it is lost, the log is checked only by its own checksums
			return err
		}
		state, err = membership.StoredState(v)
		return err
	})
	if err != nil {
		return err
	}
	if err := c.awaitOldMembers(ctx, state); err != nil {
		return err
	}
	log, err := raftlog.Open(c.LogFS, datadir.RaftLog(c.Dir), c.Log)
	if err != nil {
		return err
	}
	if err := errors.Join(log.Raise(feature.Oldest), log.Close()); err != nil {
		return fmt.Errorf("raise the feature level of %s: %w", c.Dir, err)
	}
	c.Logger.Info("migrated the data directory", "data_dir", c.Dir, "from_level", needed.Level, "feature_level", feature.Oldest)
	return nil
}
