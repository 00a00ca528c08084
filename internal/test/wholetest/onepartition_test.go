//go:build unix

package wholetest

import (
	"bytes"
	"context"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// The leader of the only partition sends 32 blocks to a distant node. One for each round trip would not keep up with the writers.
func TestFarBackupOfOnePartition(t *testing.T) {
	tier.Long(t)
	const keys, perRequest = 512, 64
	playScript(t, distantShape(3, 1, *cutRoundTrip), func(w *world) {
		at, err := w.nodes[0].admin.Locate(w.within(time.Minute), "k")
		w.must(err)
		follower := w.any(func(n *node) bool { return n.name != at.Leader })
		f := farCuts{w, w.newClient(w.net.Host(clientIP(1)), client.Config{Nodes: []string{follower.http()}, Direct: true, MaxAttempts: 1})}
		first, err := readAll(f.reader.Backup(w.within(time.Minute), ""))
		w.must(err)
		h, _, err := backupfile.Verify(bytes.NewReader(first), func(*backupfile.Header, int) {})
		w.must(err)
		for i := range keys / perRequest {
			f.fill(fmt.Sprint(i, "/"), perRequest, make([]byte, backupfile.BlockBytes/16), noOptions)
		}
		hasAll := func(file []byte, err error) error {
			if err != nil {
				return err
			}
			r, err := backupfile.NewArchiveReader(bytes.NewReader(file))
			if err != nil {
				return err
			}
			defer r.Close()
			for err == nil {
				_, err = r.Next()
			}
			if r.Manifest == nil || r.Manifest.Keys < keys {
				return fmt.Errorf("manifest %+v: %w", r.Manifest, err)
			}
			return nil
		}
		f.takes("backup", 10, func(ctx context.Context) error { return hasAll(readAll(f.reader.Backup(ctx, ""))) })
		f.takes("changes", 10, func(ctx context.Context) error { return hasAll(readAll(f.reader.Changes(ctx, h.Position))) })
	})
}
