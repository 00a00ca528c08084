package release_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/test/release"
)

func TestReleaseHasAtMostOneNewLevel(t *testing.T) {
	if feature.Newest > release.LatestLevel+1 {
		t.Errorf("feature.Newest is %d, and the latest release is at level %d: give all format changes of the next release level %d",
			feature.Newest, release.LatestLevel, release.LatestLevel+1)
	}
}
