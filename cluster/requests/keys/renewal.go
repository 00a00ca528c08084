package keys

import (
	"errors"
	"slices"

	"github.com/ringkv/ringkv/cluster/replication/diskspace"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage"
	"github.com/ringkv/ringkv/storage/command"
)

// admitWrite refuses a put or a delete that there is no disk space for. If a put is only a renewal, it marks cmd as one and asks again.
// Clients renew ephemeral keys by ordinary puts, so only the stored key tells.
func (s *Store) admitWrite(p ring.PartitionID, cmd []byte) error {
	err := s.cfg.AdmitWrite(p, cmd)
	if !errors.Is(err, diskspace.ErrFull) || !s.renews(p, cmd) {
		return err
	}
	command.MarkRenewal(cmd)
	return s.cfg.AdmitWrite(p, cmd)
}

// renews reports whether cmd is a put with a TTL of a key that has one, and does not make the key larger. The key may change before the
// put is applied. Then the put takes at most the space that the key has now.
func (s *Store) renews(p ring.PartitionID, cmd []byte) bool {
	c, err := command.Decode(cmd)
	if err != nil || c.Kind != command.KindPut || c.TTL == 0 {
		return false
	}
	v := s.cfg.Engine.View()
	defer v.Close()
	found, _, err := storage.Scan(v, p, storage.ScanOptions{Start: c.Key, End: slices.Concat(c.Key, []byte{0}), KeysOnly: true})
	if err != nil || len(found) == 0 {
		return false
	}
	old := &found[0]
	return old.ExpiresAt != 0 && len(c.Value)+len(c.ContentType) <= old.Size+len(old.ContentType)
}
