package formation

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/members/bootstrap"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/storage/disk"
)

// change is a change of the record of promises and votes. Run makes it, and stores the record before anybody hears of it.
type change struct {
	fn   func(bootstrap.Record) (next bootstrap.Record, changed bool)
	done chan error // cap 1
}

// Run makes the changes of the record until ctx ends.
func (f *Formation) Run(ctx context.Context) {
	defer close(f.stopped)
	for {
		select {
		case <-ctx.Done():
			return
		case c := <-f.changes:
			next, changed := c.fn(f.record)
			if changed {
				if err := saveRecord(f.cfg.DataDir, next); err != nil {
					c.done <- err
					f.cfg.Fail(err)
					return
				}
			}
			f.record = next
			f.publish()
			c.done <- nil
		}
	}
}

// changeRecord has Run change the record, and returns once it is on disk.
func (f *Formation) changeRecord(ctx context.Context, fn func(bootstrap.Record) (bootstrap.Record, bool)) error {
	c := change{fn, make(chan error, 1)}
	select {
	case f.changes <- c:
	case <-ctx.Done():
		return context.Cause(ctx)
	case <-f.stopped:
		return errStopped
	}
	return <-c.done // Run answers every change that it has taken, and fn may write to variables of our caller until then
}

// vote answers a proposal.
func (f *Formation) vote(ctx context.Context, q bootstrap.Request) (reply bootstrap.Reply, err error) {
	me := f.node.Load()
	if me == nil {
		return reply, errNotReady
	}
	isProposal := q.Step == bootstrap.Prepare || q.Step == bootstrap.Accept
	if isProposal && me.Settings.Expect > 0 && time.Since(f.cfg.StartTime) < InvitationDelay {
		return reply, errNotReady
	}
	// A node that has recorded a cluster never votes again. So it records none that nodes with another --join have formed without it.
	if q.Step == bootstrap.Formed && !f.isMemberOf(q.State) && !slices.Equal(q.Settings.Join, me.Settings.Join) {
		q.Step = bootstrap.Query
	}
	cluster := f.KnownCluster()
	err = f.changeRecord(ctx, func(r bootstrap.Record) (next bootstrap.Record, changed bool) {
		next, reply, changed = me.Handle(r, q, cluster)
		reply.Newest = cmp.Or(f.cfg.Level, reply.Newest)
		if d := reply.Differs; d != nil && f.voteLogs.due(q.Name+d.Setting) {
			f.warnDifference(q.Name, d.Setting, d.Voter, d.Asker)
		}
		return next, changed
	})
	return reply, err
}

const recordFile = "forming.json"

// storedRecord is the file's content.
type storedRecord struct {
	Record json.RawMessage `json:"record"` // compact
	Sum    string          `json:"crc32c"` // of Record, in hex
}

func saveRecord(dir string, r bootstrap.Record) error {
	record, err := json.Marshal(r)
	if err != nil {
		return fmt.Errorf("encode votes: %w", err)
	}
	b, err := json.Marshal(storedRecord{record, datadir.Checksum(record)})
	if err != nil {
		return fmt.Errorf("encode votes: %w", err)
	}
	if err := disk.ReplaceFile(filepath.Join(dir, recordFile), b); err != nil {
		return fmt.Errorf("write votes: %w", err)
	}
	return nil
}

func loadRecord(dir string) (r bootstrap.Record, err error) {
	path := filepath.Join(dir, recordFile)
	b, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return r, nil
	}
	if err != nil {
		return r, fmt.Errorf("read votes: %w", err)
	}
	var stored storedRecord
	err = json.Unmarshal(b, &stored)
	if err == nil && datadir.Checksum(stored.Record) != stored.Sum {
		err = errors.New("wrong checksum")
	}
	if err == nil {
		err = json.Unmarshal(stored.Record, &r)
	}
	if err != nil {
		return r, fmt.Errorf("%s is damaged (%w), and with it the votes of this node: empty %s to start as a new node", path, err, dir)
	}
	return r, nil
}
