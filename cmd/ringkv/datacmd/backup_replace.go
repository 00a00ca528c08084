package datacmd

import (
	"errors"
	"fmt"
	"io"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
)

// newBackup is what is known so far of the backup that the command takes. It decides which file that backup may replace.
type newBackup struct {
	prefix   string
	header   *backupfile.Header   // nil until it has arrived
	manifest *backupfile.Manifest // nil until the backup is complete
}

// mayReplace returns nil if a file is an earlier backup of the same data. Otherwise its error says what the file is.
func (b *newBackup) mayReplace(file io.Reader) error {
	old, err := backupfile.NewReader(file)
	if err != nil {
		return errors.New("it is no readable backup")
	}
	defer old.Close()
	h := &old.Header
	switch {
	case string(h.Prefix) != b.prefix:
		return fmt.Errorf("it is a backup of %s, not of %s", keysOf(string(h.Prefix)), keysOf(b.prefix))
	case b.header == nil:
		return nil
	case h.Cluster != b.header.Cluster:
		return fmt.Errorf("it is a backup of cluster %s, not of cluster %s", h.Cluster, b.header.Cluster)
	case b.manifest != nil && b.manifest.Keys == 0 && mayHaveKeys(old):
		return errors.New("it has keys, and the new backup has none")
	case b.header.Position == nil: // as in a backup of a prefix
		return nil
	}
	return checkEarlier(h, b.header)
}

func keysOf(prefix string) string {
	if prefix == "" {
		return "all keys"
	}
	return fmt.Sprintf("the prefix %q", prefix)
}

// mayHaveKeys reads the rest of a backup, and reports whether it has keys or is damaged.
func mayHaveKeys(file *backupfile.Reader) bool {
	for {
		if _, err := file.Next(); err != nil {
			return file.Manifest == nil || file.Manifest.Keys > 0
		}
	}
}

// checkEarlier returns an error unless the cluster has come from the state of one whole backup to that of the next. Otherwise the old
// backup may be the only copy of writes that the cluster has lost.
func checkEarlier(old, next *backupfile.Header) error {
	from, err := old.ParsePosition()
	if err != nil {
		return errors.New("it comes from a salvage, an archive or an early release")
	}
	to, err := next.ParsePosition()
	switch {
	case err != nil:
		return err
	case !from.SameHistory(to):
		return errors.New("it is from before a restore of the cluster")
	case !from.Precedes(to):
		return errors.New("it has a later state of the cluster than the new backup, or is from before a rollback")
	}
	return nil
}
