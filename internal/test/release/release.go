// Package release names the releases that tests run beside today's build. cmd/ringkv/testdata/released has a directory for each release.
package release

import "github.com/ringkv/ringkv/internal/feature"

// Commits of releases.
const (
	First  = "8608a3a"  // has no TLS, and is at feature level 0
	V040   = "9239a88a" // 0.4.0, the last one without sorted sets, numbered databases and batches of transactions
	V060   = "ad9cd391" // 0.6.0, the last one that restores journals as ordinary keys
	V070   = "737f11c0" // 0.7.0, the last one without reports of consumer groups
	V080   = "09748b19" // 0.8.0, the last one whose import checks no consumer groups
	Latest = "a187edf0" // 0.9.0
)

// Feature levels of releases.
const (
	V040Level feature.Level = 9
	V060Level feature.Level = 14

	// LatestLevel is that of Latest, from which most users upgrade. TestUpgrade checks that no release has a higher one. It equals
	// feature.Newest until the next release changes a format, so a test that needs a lower level must not rely on it.
	LatestLevel feature.Level = 17
)
