// Package release names the releases whose builds or data tests use. cmd/ringkv/testdata/released has a directory for each release.
package release

import "github.com/ringkv/ringkv/internal/feature"

// Commits of releases. Only Latest runs in one cluster with today's build.
const (
	First  = "8608a3a"  // 0.1.0, which has no backups
	V080   = "09748b19" // 0.8.0, the last one whose data directories need serve --migrate
	Latest = "a187edf0" // 0.9.0
)

// LatestLevel is the feature level of Latest, which TestUpgrade checks. It equals feature.Newest until the next release opens a level, so
// a test that needs a lower level must not rely on it.
const LatestLevel feature.Level = 17
