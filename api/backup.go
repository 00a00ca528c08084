package api

// TypeBackup is the media type of a backup.
const TypeBackup = "application/vnd.ringkv.backup"

// Restored says what a backup brought.
type Restored struct {
	Keys  uint64 `json:"keys"`
	Bytes uint64 `json:"bytes"` // of keys and values
	// Skipped is how many keys an import left as they were, because they existed.
	Skipped uint64 `json:"skipped,omitempty"`
	// Expired is how many keys were left out, because their TTLs have run out since the backup was taken.
	Expired uint64 `json:"expired,omitempty"`
	// Indexes is how many indexes a restore into an empty cluster has brought. An import brings none.
	Indexes int `json:"indexes,omitempty"`
	// LeftOut is how many keys of consumer groups an import has not written. Keys that equal the cluster's count as Skipped.
	LeftOut uint64 `json:"left_out,omitempty"`
	// Journals is nil unless an import has something to report about journals.
	Journals *RestoredJournals `json:"journals,omitempty"`
}

// RestoredJournals says what an import of a backup has done about journals.
type RestoredJournals struct {
	// Restarted names the journals that exist and may have another history, in byte order. Nothing of them was restored, because that
	// would mix two histories: import them under another prefix. RestartedB64 has the keys that are not UTF-8. Both together name at
	// most 10,000 journals, and RestartedCount counts all.
	Restarted      []string `json:"restarted,omitempty"`
	RestartedB64   [][]byte `json:"restarted_b64,omitempty"`
	RestartedCount uint64   `json:"restarted_count,omitempty"`
	// Entries is how many of the written keys are entries. They have new versions, so a reader whose position is such an entry N must
	// continue after N.0. Consumer groups need nothing.
	Entries uint64 `json:"entries,omitempty"`
	// CounterOmitted says that the prefix has selected entries without their counter, which was not restored.
	CounterOmitted bool `json:"counter_omitted,omitempty"`
}

// IncompleteError is ErrRestoreIncomplete with its data.
type IncompleteError struct {
	Restored Restored
	Detail   string // what was left out, and what to do
}

func (e *IncompleteError) Error() string { return e.Detail }

// Unwrap returns ErrRestoreIncomplete.
func (e *IncompleteError) Unwrap() error { return ErrRestoreIncomplete }

// UndoRequest is the body of DELETE /v1/admin/restore, which only a standby needs.
type UndoRequest struct {
	// Standby is the ID of the cluster. It confirms that all keys of this standby shall be deleted.
	Standby string `json:"standby"`
}

// ChangesRequest asks for the keys that have changed since a backup.
type ChangesRequest struct {
	Since []byte `json:"since_b64"` // position_b64 of a header
}

// MaxArchiveNameBytes limits the name of an archive. It has letters, digits, ".", "_" and "-", and begins with a letter or a digit.
const MaxArchiveNameBytes = 64

// MaxArchiveTargetBytes limits ArchiveReport.Target.
const MaxArchiveTargetBytes = 256

// ArchiveReport is what an archiver says of its archive.
type ArchiveReport struct {
	LagMs    int64 `json:"lag_ms"`     // since the last moment that the archive can restore
	MaxLagMs int64 `json:"max_lag_ms"` // beyond it the cluster warns
	// Problem says what keeps failing, in up to 256 bytes of printable characters. Everybody who may read health sees it.
	Problem string `json:"problem,omitempty"`

	// Target says where the archive is, in up to MaxArchiveTargetBytes of printable characters. Health shows it. The cluster keeps one
	// report for each name, Target and StartedMs. Reports without a Target are told apart only by their names.
	Target string `json:"target,omitempty"`
	// StartedMs is when the archive began, in milliseconds since 1970. It is 0 until the archiver has stored a restore point, and then
	// the report is about the newest archive with this name and Target. It needs a Target.
	StartedMs int64 `json:"started_ms,omitempty"`
	// Continues says that the cluster may know this archive by a report with this name and no Target. If the cluster does not know it
	// with its Target yet, this report replaces that one. An archiver sets it only in its first report with StartedMs.
	Continues bool `json:"continues,omitempty"`
}
