package archive

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"strings"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/userfile"
)

const (
	// endedName is the file that ends an archive. It tells readers that no file will follow. It also keeps later archivers out, which
	// cannot see the rollback if the cluster has no timelines, or has forgotten those of the archive.
	endedName = "ended.json"
	// verdictTime limits the request that identifies the cluster, and the attempt to store endedName after SIGTERM.
	verdictTime = 8 * time.Second
)

// endRecord is the content of ended.json. The file ends the archive whatever its content is.
type endRecord struct {
	endNumber
	Time  time.Time `json:"time"` // when the archiver saw the rollback
	Cause string    `json:"cause"`
}

// endNumber is the part of ended.json that restores read.
type endNumber struct {
	LastNumber uint64 `json:"last_number"` // of the newest file at that time; 0 means damage
	CRC32      uint32 `json:"crc32"`       // of LastNumber's digits; 0 in a record that was written by hand
}

func (n endNumber) checksum() uint32 { return crc32.ChecksumIEEE(fmt.Append(nil, n.LastNumber)) }

// rollbackError is an ErrOtherCluster that comes from the archive's own cluster.
type rollbackError struct{ error }

func (e rollbackError) Unwrap() error { return e.error }

var errEnded = fmt.Errorf("has ended, as its %s records: %w", endedName, ErrOtherCluster)

func endedError(t Target) error { return fmt.Errorf("%v %w", t, errEnded) }

// readLastNumber returns the LastNumber of ended.json, 0 if that is damaged. Damage there must not prevent a restore.
func readLastNumber(ctx context.Context, t Target) (uint64, error) {
	text, err := readFile(ctx, t, endedName, 64<<10)
	if err != nil && !isDamage(err) {
		return 0, err
	}
	var r endNumber
	if text, err := userfile.Decode(text); err == nil {
		_ = json.Unmarshal(text, &r)
	}
	if r.CRC32 != 0 && r.CRC32 != r.checksum() {
		return 0, nil
	}
	return r.LastNumber, nil
}

// CheckEndRecord returns a *FileError if ended.json is damaged.
func (c *Catalog) CheckEndRecord() error {
	if !c.Ended || c.lastNumber > 0 {
		return nil
	}
	return &FileError{Name: endedName, Err: errors.New("it has no valid last_number, so restore points that were added after the end are not refused. " +
		"Do not move it out, but write it again: " + rewriteGuide)}
}

// isFirstAfterEnd reports whether file i is the first that was added to an ended archive. An archiver of release 0.4.0 adds such files.
// So does one that has missed the rollback, until the end is stored.
func (c *Catalog) isFirstAfterEnd(i int) bool {
	return c.lastNumber > 0 && i > 0 && c.files[i-1].Number <= c.lastNumber && c.lastNumber < c.files[i].Number
}

// checkNotEnded returns ErrOtherCluster if another archiver has ended the archive. This one may have missed the rollback.
func (w *writer) checkNotEnded(ctx context.Context) error {
	_, err := readFile(ctx, w.Target, endedName, 1)
	switch err = w.targetRefusals.note(err); {
	case err == nil:
		return endedError(w.Target)
	case errors.Is(err, fs.ErrNotExist):
		return nil
	}
	return fmt.Errorf("look for %s in %v: %w", endedName, w.Target, err)
}

// checkHistory returns ErrOtherCluster unless a position continues the archive.
func (w *writer) checkHistory(p *backupfile.Position) error {
	switch {
	case p.Cluster != w.label.Cluster:
		return fmt.Errorf("%v: %w", w.Target, ErrOtherCluster)
	case w.history != nil && !w.history.Precedes(p):
		return rollbackError{fmt.Errorf("%v: %w", w.Target, ErrOtherCluster)}
	}
	return nil
}

// explainRefusal turns a node's api.ErrOtherHistory into ErrOtherCluster. It counts as a rollback unless the node proves to be of another
// cluster: a wrong --node must not end the archive, but a missed rollback tears restores.
//
// Both cases have one error code. The refusal's text tells them apart even if --node mixes two clusters. Since that text is no promise,
// the header of a backup is consulted too.
func (w *writer) explainRefusal(ctx context.Context, refusal error) error {
	verdict := fmt.Errorf("%v: %w (%v)", w.Target, ErrOtherCluster, refusal)
	if w.label == nil || strings.Contains(refusal.Error(), fmt.Sprintf("is of cluster %q", w.label.Cluster)) {
		return verdict
	}
	ctx, cancel := context.WithTimeout(ctx, verdictTime)
	defer cancel()
	s, err := openStream(ctx, w.Now, func(ctx context.Context) (io.ReadCloser, error) { return w.Cluster.Backup(ctx, "") })
	if err != nil {
		return rollbackError{verdict}
	}
	defer s.close()
	if s.position.Cluster != w.label.Cluster {
		return verdict
	}
	return rollbackError{verdict}
}

// endArchive stores ended.json, and repeats that until ctx ends. If the archiver exited without it, a restart would forget the rollback.
func (w *writer) endArchive(ctx context.Context, cause error) {
	w.Logger.Error("the cluster's history has gone back, so the archive ends", "error", cause)
	w.reporter.setProblem(running, problemTexts[running]+because(cause))
	r := endRecord{Time: w.Now().UTC(), Cause: cause.Error()}
	r.LastNumber = max(w.base.Number, 1) // this writer's files precede the end, also if the clock went back with the cluster
	if w.since != nil {
		r.LastNumber = max(r.LastNumber, w.since.Number)
	}
	failures := failureLog{log: w.Logger, failed: "the archive's end is not recorded yet", recovered: "the archive's end is recorded"}
	for ctx.Err() == nil {
		err := storeEnd(ctx, w.Target, r)
		failures.note(ctx, err)
		if err == nil {
			return
		}
		routine.Sleep(ctx, failures.pause(w.Interval))
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), verdictTime)
	defer cancel()
	if err := storeEnd(ctx, w.Target, r); err != nil {
		w.Logger.Error("the archive's end was not recorded: start no archiver with this target again", "target", w.Target.String(), "error", err)
	}
}

// storeEnd lists the target first, because another archiver may have stored newer files, or the end. A file with a later time than the
// end does not count: its archiver has missed the rollback.
func storeEnd(ctx context.Context, t Target, r endRecord) error {
	c, err := openLocked(ctx, t, recentFiles(r.Time))
	if err != nil || c.Ended {
		return err
	}
	for _, f := range c.files {
		if !f.Time.After(r.Time) {
			r.LastNumber = max(r.LastNumber, f.Number)
		}
	}
	r.CRC32 = r.checksum()
	text, err := json.Marshal(r)
	if err != nil {
		return err
	}
	return t.Put(ctx, endedName, bytes.NewReader(append(text, '\n')), 0)
}

// rewriteGuide says how to write archive.json or ended.json again.
const rewriteGuide = "docs/archive-reference.md#write-archivejson-or-endedjson-again"
