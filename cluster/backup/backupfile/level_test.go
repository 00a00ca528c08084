package backupfile_test

import (
	"testing"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/feature"
)

// Level 18 adds the principals of tokens, and the stored responses of guarded patches. A later level shows only if it adds something too.
func TestHeaderHasTheLevelOfItsContent(t *testing.T) {
	for cluster, want := range map[feature.Level]uint32{0: 0, 11: 0, 12: 12, 16: 16, 17: 17, 18: 18, 19: 18} {
		if got := backupfile.HeaderLevel(cluster); got != want {
			t.Errorf("a cluster at level %d writes %d, want %d", cluster, got, want)
		}
	}
}
