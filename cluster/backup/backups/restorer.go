package backups

import (
	"context"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	// maxRestores is how many backups in a row may have the same ID, see restoreID.
	maxRestores = 1 << 16
	// loadBytes is about how many bytes of records one log entry has. Only a long value needs more.
	loadBytes   = 256 << 10
	loadRecords = 1024 // that one log entry has at most, since each record costs some writes
	maxLoads    = 16   // log entries of loadBytes that are not applied yet, or as many bytes in shorter ones
	maxSteps    = 512  // log entries that are not applied yet. With fewer, thousands of far partitions take minutes
	// maxPendingBytes limits the records that wait for more of their partition. With many partitions it makes the entries shorter.
	maxPendingBytes = 16 << 20
	// maxTokenWrites is how many access tokens are stored at once. Clients wait for all of them.
	maxTokenWrites = 64
	// restoreStepTime is how long a partition may be without a leader.
	restoreStepTime = 30 * time.Second

	// decider is the partition that decides which restore begins, and whether it is finished or undone: see cluster/requests/consistentcut/DESIGN.md.
	decider ring.PartitionID = 0

	undoCommand = `"ringkv restore --undo" (DELETE /v1/admin/restore)`
)

// errStepRefused is returned if a partition has answered a step with a status that has no meaning for it.
var errStepRefused = errors.New("refused a part of the backup")

// Restorer restores backups into this cluster. All of their state is in the partitions, so any node may continue.
type Restorer struct {
	cfg     Config
	cluster restoreTarget
	running atomic.Int64 // restores and imports
	txns    atomic.Value // has the Transactor, once the node has one
}

// NewRestorer returns the Restorer of a node.
func NewRestorer(cfg Config) *Restorer {
	return &Restorer{cfg: cfg, cluster: newRoutedTarget(cfg)}
}

// RestoreOptions are the options of a restore into an empty cluster.
type RestoreOptions struct {
	// RefuseTokens, if set, is the error for a backup that would bring access tokens. None of them is stored then.
	RefuseTokens error
	// KeepTTL gives the keys the TTLs that they have in the backup, even if they have expired since.
	KeepTTL bool
}

// Restored says what a restore brought.
type Restored struct {
	Keys, Bytes uint64
	Expired     uint64             // keys that were left out, because they have expired since the backup
	Indexes     int                // that a restore into an empty cluster has brought
	Live        liverestore.Result // of an import
}

// partitions returns the number of partitions. Error: router.ErrNotMember.
func (r *Restorer) partitions() (int, error) {
	partitions := r.cluster.partitions()
	if partitions == 0 {
		return 0, router.ErrNotMember
	}
	return partitions, nil
}

// enter counts a restore or an import, also if it refuses it.
func (r *Restorer) enter() error {
	return tooMany(r.running.Add(1), r.cfg.Memory.Restores, "restores and imports")
}

// Restore restores a backup into this cluster, which must have no keys. Requests for keys get ErrRestoring until it is complete. After
// any error the same backup may be sent again, or GiveUp deletes what came. Errors: ErrNotEmpty, ErrBadBackup, ErrDiskFull,
// ErrUnavailable, ErrOverloaded, ErrNotMember.
func (r *Restorer) Restore(ctx context.Context, body io.Reader, opts RestoreOptions) (Restored, error) {
	partitions, err := r.partitions()
	if err != nil {
		return Restored{}, err
	}
	defer r.running.Add(-1)
	if err := r.enter(); err != nil {
		return Restored{}, err
	}
	file, err := backupfile.NewReader(body)
	if err != nil {
		return Restored{}, badBackup(err)
	}
	defer file.Close()
	if err := checkIndexes(&file.Header, r.cfg.Level()); err != nil {
		return Restored{}, err
	}
	states, err := r.states(ctx, partitions)
	if err != nil {
		return Restored{}, err
	}
	id, err := restoreID(states, file.Header.ID)
	if err != nil {
		return Restored{}, err
	}
	l := loader{Restorer: r, id: id, loaded: make([]bool, partitions), aging: agingOf(&file.Header, opts.KeepTTL)}
	if err := l.begin(ctx, states); err != nil {
		return Restored{}, err
	}
	if err := l.restoreIndexes(ctx, &file.Header); err != nil {
		return Restored{}, err
	}
	if err := l.load(ctx, file, command.Restore{Step: command.RestoreLoad, ID: id}); errors.Is(err, ErrBadBackup) {
		return Restored{}, fmt.Errorf("%w; the restored keys stay: send a good copy, or delete them with %s", err, undoCommand)
	} else if err != nil {
		return Restored{}, err
	}
	if err := l.finish(ctx, file, opts); err != nil {
		return Restored{}, err
	}
	expired, expiredBytes := l.aging.Expired()
	done := Restored{Keys: file.Manifest.Keys - expired, Bytes: file.Manifest.Bytes - expiredBytes, Expired: expired}
	done.Indexes = len(file.Header.Indexes)
	return done, nil
}

// agingOf returns how the TTLs of a backup are shortened, nil if they stay.
//
// The command of release 0.9.0 chooses the TTLs for a prefix of an archive, but cannot say so in the header. Shortening them again would
// lose keys. Only such a backup has both a prefix and a time with a fraction of a second.
func agingOf(h *backupfile.Header, keepTTL bool) *backupfile.Aging {
	if keepTTL || len(h.Prefix) > 0 && h.Created.Nanosecond() != 0 {
		return nil
	}
	return backupfile.NewAging(h, time.Now)
}

// floor returns the number above which new versions begin. highest and created are those of a backup.
func (r *Restorer) floor(highest uint64, created time.Time) (command.Version, error) {
	now := time.Now()
	if created.Sub(now) > clockSlack {
		r.cfg.Logger.Warn("the backup is newer than this node's clock: another restore of it may reuse versions and fencing tokens",
			"created", created, "clock", now.UTC())
	}
	return restoreFloor(highest, created, now)
}

// hasChanges reports whether a header is that of a file of changes, whose records may be deletions.
func hasChanges(h *backupfile.Header) bool { return h.Format > backupfile.Version }

// eachRecord calls fn for all records of a backup or a file of changes, up to the first error.
func eachRecord(file *backupfile.Reader, fn func(*command.RestoredRecord) error) error {
	visit := command.VisitRestored
	if hasChanges(&file.Header) {
		visit = command.VisitChanged
	}
	for {
		records, err := file.Next()
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return badBackup(err)
		}
		if err := visit(records, fn); errors.Is(err, command.ErrMalformed) {
			return badBackup(err)
		} else if err != nil {
			return err
		}
	}
}

// badBackup keeps errors of the connection apart from those of the backup.
func badBackup(err error) error {
	for _, known := range []error{backupfile.ErrEmpty, backupfile.ErrForeign, backupfile.ErrCut, backupfile.ErrFailed, backupfile.ErrDamaged, backupfile.ErrChanges, command.ErrMalformed} {
		if errors.Is(err, known) {
			return fmt.Errorf("%w: %w", ErrBadBackup, err)
		}
	}
	if newer := (*backupfile.NewerError)(nil); errors.As(err, &newer) {
		return fmt.Errorf("%w: %w", ErrBadBackup, err)
	}
	return fmt.Errorf("%w: read the backup: %w", router.ErrUnavailable, err)
}

// states asks all partitions whether they have keys, and whether a backup is being restored.
func (r *Restorer) states(ctx context.Context, partitions int) ([]command.Result, error) {
	states := make([]command.Result, partitions)
	err := r.each(ctx, partitions, func(ctx context.Context, p ring.PartitionID) (err error) {
		states[p], err = r.step(ctx, p, command.Restore{Step: command.RestoreState, ID: 1})
		return err
	})
	return states, err
}

// restoreID identifies this restore of a backup: that of an interrupted one, or a new one if the cluster is empty. The cluster may
// have been emptied after an earlier restore of the same backup, whose ID partitions still have.
func restoreID(states []command.Result, backupID uint64) (uint64, error) {
	id, used := backupID, make(map[uint64]bool)
	hasKeys := false
	for i := range states {
		st := &states[i]
		used[uint64(st.Version)] = true
		hasKeys = hasKeys || st.Count&command.RestoreHasKeys != 0
		if st.Count&command.RestoreLoading == 0 {
			continue
		}
		if isStandby(*st) {
			return 0, errIsStandby
		}
		if uint64(st.Version)-backupID >= maxRestores {
			return 0, fmt.Errorf("%w: another backup is being restored; send that one again, or cancel it with %s", ErrNotEmpty, undoCommand)
		}
		if slices.ContainsFunc(states, func(o command.Result) bool { return o.Version == st.Version && o.Count&command.RestoreGivenUp != 0 }) {
			return 0, fmt.Errorf("%w: the earlier restore is not completely undone; wait for that, or retry %s", ErrNotEmpty, undoCommand)
		}
		return uint64(st.Version), nil
	}
	if hasKeys {
		return 0, fmt.Errorf("%w: a backup can only be restored into a cluster without keys, and expired ones count for up to three minutes", ErrNotEmpty)
	}
	for used[id] {
		id++
	}
	return id, nil
}

// eachAfterDecider is each, but the other partitions follow only when fn has succeeded for the decider.
func (r *Restorer) eachAfterDecider(ctx context.Context, partitions int, fn func(ctx context.Context, p ring.PartitionID) error) error {
	if err := fn(ctx, decider); err != nil {
		return err
	}
	return r.each(ctx, partitions, func(ctx context.Context, p ring.PartitionID) error {
		if p == decider {
			return nil
		}
		return fn(ctx, p)
	})
}

// each calls fn for every partition, some at a time.
func (r *Restorer) each(ctx context.Context, partitions int, fn func(ctx context.Context, p ring.PartitionID) error) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxSteps)
	for p := range ring.PartitionID(partitions) {
		g.Go(func() error { return fn(ctx, p) })
	}
	return g.Wait()
}

// step has the leader of p apply a step. All steps may be repeated.
func (r *Restorer) step(ctx context.Context, p ring.PartitionID, step command.Restore) (command.Result, error) {
	ctx, cancel := context.WithTimeout(ctx, restoreStepTime)
	defer cancel()
	cmd := command.Append(nil, &command.Command{Kind: command.KindRestore, Level: r.levelOf(step.Step), Restore: &step})
	res, err := r.cluster.apply(ctx, p, cmd)
	switch {
	case err != nil:
		return res, fmt.Errorf("partition %d: %w", p, router.WriteError(err))
	case res.Status == command.StatusConditionFailed && step.Step == command.StandbyLoad && statusOf(res).State == standby.Following:
		return res, fmt.Errorf("%w: another request has completed this step", standby.ErrConflict)
	case res.Status == command.StatusConditionFailed && step.Step.OfStandby():
		return res, conflict(statusOf(res))
	case res.Status == command.StatusConditionFailed:
		return res, refusalOf(step.Step, p)
	case res.Status != command.StatusRestored:
		return res, fmt.Errorf("partition %d %w: %v", p, errStepRefused, res.Status)
	}
	return res, nil
}

// levelOf returns the feature level that the log entry of a step has.
func (r *Restorer) levelOf(step command.RestoreStep) feature.Level {
	switch {
	case step == command.StandbyLoad && r.cfg.Level() >= feature.KeptResponses:
		return feature.KeptResponses
	case step == command.RestoreLoad && r.cfg.Level() >= feature.ProtectedKeys:
		return feature.ProtectedKeys
	case step.OfStandby():
		return feature.Standbys
	case step == command.RestoreSeal, step == command.RestoreUndo:
		return feature.ExclusiveRestores
	}
	return feature.Restores
}

// refusalOf says why a partition has refused a step.
func refusalOf(step command.RestoreStep, p ring.PartitionID) error {
	switch step {
	case command.RestoreBegin:
		return fmt.Errorf("%w: partition %d has got a key, or another restore or an undo has begun", ErrNotEmpty, p)
	case command.RestoreUndo:
		return errTooLateToUndo
	}
	return fmt.Errorf("%w: this restore was canceled, or another request has finished it", ErrNotEmpty)
}

// checkTokens returns an error if the access tokens of a backup must not be stored. A refusal that is not nil forbids all of them.
func checkTokens(tokens []backupfile.Token, refusal error) error {
	if refusal != nil && len(tokens) > 0 {
		return refusal
	}
	for _, t := range tokens {
		if hash, err := hex.DecodeString(t.Hash); err != nil || len(hash) != 32 {
			return badBackup(backupfile.ErrDamaged)
		}
	}
	return nil
}

// restoreTokens stores the access tokens of the backup beside those that the cluster has.
func (r *Restorer) restoreTokens(ctx context.Context, tokens []backupfile.Token) error {
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(maxTokenWrites)
	for _, t := range tokens {
		w := keys.Write{Key: []byte(meta.TokenPrefix + t.Hash), Value: t.Rights, TTL: time.Duration(t.TTL) * time.Millisecond}
		g.Go(func() error { return r.cluster.writeMeta(ctx, w) })
	}
	if err := g.Wait(); err != nil {
		return fmt.Errorf("store access token: %w", err)
	}
	return nil
}
