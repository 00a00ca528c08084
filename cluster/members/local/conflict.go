package local

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strings"

	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/storage/disk"
)

// ErrConflictingLog is why a node stopped, and does not start again, whose replica has committed other entries than its leader.
var ErrConflictingLog = errors.New("this node's data conflicts with that of the other nodes")

// noteConflict stores err in the data directory if it reports a conflicting log, and adds the remedy. The node must not start again:
// by then the leader may have compacted the proof, and would replace the replica.
func noteConflict(err error, dir string) error {
	var conflict *replica.ConflictError
	if !errors.As(err, &conflict) {
		return err
	}
	err = conflictingLog(conflict.Error(), dir)
	if failed := disk.ReplaceFile(datadir.Conflict(dir), []byte(conflict.Error()+"\n")); failed != nil {
		return fmt.Errorf("%w. Do not start it again on this directory; noting that there failed: %w", err, failed)
	}
	return err
}

// checkNoConflict returns ErrConflictingLog if the node has stopped with it before.
func checkNoConflict(dir string) error {
	note, err := os.ReadFile(datadir.Conflict(dir))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err != nil:
		return fmt.Errorf("look for the note of a conflicting log: %w", err)
	}
	return conflictingLog(strings.TrimSpace(string(note)), dir)
}

func conflictingLog(found, dir string) error {
	return fmt.Errorf("%w: %s. Probably another node was rolled back to an old copy of its disk, and this node has the only copy of "+
		"acknowledged writes. Save them with \"ringkv salvage %s -o FILE\". Then move that directory away and start the node empty; "+
		"it gets the data of the other nodes", ErrConflictingLog, found, dir)
}
