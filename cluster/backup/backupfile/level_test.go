package backupfile_test

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/feature"
)

// A standby at level 17 must follow a source at level 18, because that level adds nothing to backups.
func TestHeaderHasTheLevelOfItsContent(t *testing.T) {
	for cluster, want := range map[feature.Level]uint32{0: 0, 11: 0, 12: 12, 16: 16, 17: 17, 18: 17} {
		if got := backupfile.HeaderLevel(cluster); got != want {
			t.Errorf("a cluster at level %d writes %d, want %d", cluster, got, want)
		}
	}
}
