package archive

import (
	"bytes"
	"errors"
	"io"
	"iter"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/storage/command"
)

// Items yields the keys of a backup that begin with prefix, with into in its place. It yields an error last. Only then is the backup
// verified, so check it first. The items have the versions of the backup.
func Items(backup io.Reader, prefix, into string) iter.Seq2[client.Item, error] {
	return func(yield func(client.Item, error) bool) {
		file, err := backupfile.NewReader(backup)
		if err != nil {
			yield(client.Item{}, err)
			return
		}
		defer file.Close()
		stopped, r := errors.New("stopped"), reader{Reader: file}
		err = r.eachBlock(func(records []byte) error {
			return command.VisitRestored(records, func(rec *command.RestoredRecord) error {
				it := rec.Item
				if it == nil || !bytes.HasPrefix(it.Key, []byte(prefix)) {
					return nil
				}
				if !yield(client.Item{
					Key: into + string(it.Key[len(prefix):]), Value: append([]byte{}, it.Value...), ContentType: it.ContentType,
					TTL: time.Duration(it.TTL) * time.Millisecond, Version: api.Version(it.Version),
				}, nil) {
					return stopped
				}
				return nil
			})
		})
		if err != nil && !errors.Is(err, stopped) {
			yield(client.Item{}, err)
		}
	}
}
