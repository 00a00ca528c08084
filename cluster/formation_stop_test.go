package cluster

import (
	"encoding/json"
	"path/filepath"
	"testing"

	"github.com/ringkv/ringkv/cluster/members/bootstrap"
	"github.com/ringkv/ringkv/cluster/replication/datadir"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/storage/disk"
)

// A node that stopped after the cluster was formed, and before it had begun as its member, goes on there.
func TestStopAfterForming(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		cfg := emptyCluster(t).together(3, 3)[0]
		dir := cfg.DataDir
		id, err := datadir.Load(dir, "n1")
		if err != nil {
			t.Fatal(err)
		}
		s, err := meta.Bootstrap("c", 2, 3, meta.Node{UUID: id.UUID, Name: "n1", Weight: 1})
		if err != nil {
			t.Fatal(err)
		}
		s.FirstLevel = feature.Newest
		record, err := json.Marshal(bootstrap.Record{State: s, Formed: true})
		if err != nil {
			t.Fatal(err)
		}
		stored, err := json.Marshal(map[string]any{"record": json.RawMessage(record), "crc32c": datadir.Checksum(record)})
		if err != nil {
			t.Fatal(err)
		}
		if err := disk.ReplaceFile(filepath.Join(dir, "forming.json"), stored); err != nil {
			t.Fatal(err)
		}
		n := start(t, cfg)
		ready(t, n)
		if d, err := n.members.Describe(); err != nil || d.ClusterID != "c" {
			t.Errorf("%+v, %v", d, err)
		}
	})
}
