package badgerdb

import (
	"fmt"
	"log/slog"
	"math"
	"strings"

	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/badger/v4/options"
)

// firstMemTableBytes is the size of the memtables of the first release. Badger allocates the memory for a log that it replays by the size
// of new memtables.
const firstMemTableBytes = 64 << 20

// replayLogs has Badger write the logs of an older build to tables, and remove them.
func replayLogs(dir string, logger *slog.Logger) error {
	db, err := badger.Open(badgerOptions(dir, logger))
	if err != nil {
		return err
	}
	return db.Close()
}

func badgerOptions(dir string, logger *slog.Logger) badger.Options {
	return badger.DefaultOptions(dir).
		WithLogger(logAdapter{logger}).
		WithMetricsEnabled(false).
		WithMemTableSize(firstMemTableBytes).
		WithCompression(options.None).WithBlockCacheSize(0).WithIndexCacheSize(0).
		WithChecksumVerificationMode(options.NoVerification).
		// All values are shorter than the threshold, so the value log stays empty.
		WithValueThreshold(1 << 20).WithValueLogFileSize(1 << 20).
		WithNumCompactors(0).WithNumLevelZeroTablesStall(math.MaxInt32)
}

// logAdapter passes on Badger's warnings and errors and drops its other messages.
type logAdapter struct{ l *slog.Logger }

func (a logAdapter) Errorf(format string, args ...any) {
	a.l.Error("badger", "text", text(format, args))
}
func (a logAdapter) Warningf(format string, args ...any) {
	a.l.Warn("badger", "text", text(format, args))
}
func (a logAdapter) Infof(string, ...any)  {}
func (a logAdapter) Debugf(string, ...any) {}

func text(format string, args []any) string { return strings.TrimSpace(fmt.Sprintf(format, args...)) }
