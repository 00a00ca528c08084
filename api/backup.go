package api

// TypeBackup is the media type of a backup.
const TypeBackup = "application/vnd.ringkv.backup"

// Restored says what a backup brought.
type Restored struct {
	Keys  uint64 `json:"keys"`
	Bytes uint64 `json:"bytes"` // of keys and values
	// Skipped is how many keys an import left as they were, because they existed.
	Skipped uint64 `json:"skipped,omitempty"`
}

// ChangesRequest asks for the keys that have changed since a backup.
type ChangesRequest struct {
	Since []byte `json:"since_b64"` // position_b64 of a header
}

// MaxArchiveNameBytes limits the name of an archive. It has letters, digits, ".", "_" and "-", and begins with a letter or a digit.
const MaxArchiveNameBytes = 64

// ArchiveReport is what an archiver says of its archive.
type ArchiveReport struct {
	LagMs    int64 `json:"lag_ms"`     // since the last moment that the archive can restore
	MaxLagMs int64 `json:"max_lag_ms"` // beyond it the cluster warns
	// Problem says what keeps failing, in up to 256 bytes of printable characters. Everybody who may read health sees it.
	Problem string `json:"problem,omitempty"`
}
