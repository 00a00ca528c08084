// Package release names the releases that tests run beside today's build. cmd/ringkv/testdata/released has a directory for each release.
package release

import "github.com/ringkv/ringkv/internal/feature"

// Commits of releases.
const (
	First  = "8608a3a" // has no TLS, and is at feature level 0
	Latest = "9239a88a"
)

// LatestLevel is the feature level of Latest, from which most users upgrade. TestUpgrade checks that no release has a higher one.
const LatestLevel feature.Level = 9
