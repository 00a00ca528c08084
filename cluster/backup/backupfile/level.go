package backupfile

import "github.com/ringkv/ringkv/internal/feature"

// contentLevel is the last feature level that has changed what a backup can contain. A standby refuses a file whose header has a higher
// level than its own cluster. So a feature that adds to backups or to files of changes must raise contentLevel, and no other may.
const contentLevel = feature.SharedPrincipals

// HeaderLevel returns Header.Level for the data of a cluster at a feature level. Levels above contentLevel do not show, so every build
// that understands the content accepts the file.
//
// The result is 0 for a salvaged directory below feature.SortedSets. Its keys are ordinary ones, even if they look like sorted sets or
// like keys of Redis databases.
func HeaderLevel(cluster feature.Level) uint32 {
	if cluster < feature.SortedSets {
		return 0
	}
	return uint32(min(cluster, contentLevel))
}
