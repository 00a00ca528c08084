// Package backups takes backups of a running cluster and of its changes (Taker, which reads the Views of all nodes), and
// restores or imports them (Restorer), or follows them (Standby). It has the messages, goroutines and limits of that. The rules are in
// cluster/requests/consistentcut, whose DESIGN.md explains them, and the file format is in cluster/backup/backupfile.
//
// Constructors register their calls with the router, so they must be called before the transport starts. All types are safe for
// concurrent use.
package backups

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/cluster/requests/tokens"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/engine"
)

// Config is what the types of this package need of their node. All fields are required.
type Config struct {
	Name    string // of the node
	DataDir string // for the temporary file of an import

	Router   *router.Router
	Executor *executor.Executor
	Store    *keys.Store
	Lister   *listing.Lister
	Txns     *keys.Txns
	Tokens   *tokens.Tokens
	Indexes  IndexRegistry
	Changes  ChangeLog

	View           func() engine.View
	AppliedIndexes func(ctx context.Context) ([]uint64, error) // waits until every partition has a leader

	Member    func() bool
	Level     func() feature.Level // of the cluster
	Suspended func() bool          // as far as this node knows
	Memory    *budget.Budget
	DiskUsage func() worker.DiskUsage
	DisksFull func(p ring.PartitionID) bool       // reports whether a partition takes no log entry for lack of space
	Corrupt   func(p ring.PartitionID, err error) // is called when a view has damaged data

	Context context.Context // ends when the node stops
	Go      func(func())    // starts a goroutine that the node waits for when it stops
	Logger  *slog.Logger
}

var (
	// ErrNotEmpty is returned for a restore into a cluster that has keys, or that another backup is being restored into. Nothing
	// was done.
	ErrNotEmpty = errors.New("the cluster is not empty")
	// ErrBadBackup is returned for a stream that is no complete and valid backup.
	ErrBadBackup = errors.New("invalid backup")
)

// tooMany returns an ErrOverloaded if more backups or restores would run than the node has memory for.
func tooMany(running int64, limit int, what string) error {
	if running <= int64(limit) {
		return nil
	}
	return fmt.Errorf("%w: this node runs %d %s already: wait for one to end, use another node, or raise --memory-bytes", router.ErrOverloaded, limit, what)
}
