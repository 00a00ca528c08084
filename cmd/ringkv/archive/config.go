package archive

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"regexp"
	"time"

	"github.com/ringkv/ringkv/api"
)

// Cluster is what an archiver needs of the Go SDK's client.
type Cluster interface {
	Backup(ctx context.Context, prefix string) (io.ReadCloser, error)
	Changes(ctx context.Context, since []byte) (io.ReadCloser, error)
	SendArchiveReport(ctx context.Context, name string, r api.ArchiveReport) error
}

// Settings are the flags of "ringkv archive run".
type Settings struct {
	Name      string        // under which the cluster reports the archive's lag
	Interval  time.Duration // between two files of changes
	FullEvery time.Duration // between two full backups, at most
	Keep      time.Duration // for which moments stay restorable, at least; may be 0
	MaxLag    time.Duration // beyond which the cluster warns; at least Interval

	KeepIsDefault bool // --keep was not given, so the value that the target records replaces Keep
}

// DefaultSettings returns the defaults of the flags.
func DefaultSettings() Settings {
	return Settings{Name: "default", Interval: 2 * time.Second, FullEvery: 24 * time.Hour, Keep: 7 * 24 * time.Hour, MaxLag: time.Minute}
}

var validName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9._-]*$`)

// Check returns an error that names a flag with a bad value.
func (s *Settings) Check() error {
	switch {
	case !validName.MatchString(s.Name) || len(s.Name) > api.MaxArchiveNameBytes:
		return fmt.Errorf(`--name %q: must be up to %d letters, digits, ".", "_" and "-", and begin with a letter or a digit`, s.Name, api.MaxArchiveNameBytes)
	case s.Interval < time.Millisecond:
		return fmt.Errorf("--interval %v: must be at least 1ms", s.Interval)
	case s.FullEvery <= 0:
		return fmt.Errorf("--full-every %v: must be more than 0", s.FullEvery)
	case s.Keep < 0:
		return fmt.Errorf("--keep %v: must not be negative", s.Keep)
	case s.MaxLag < s.Interval:
		return fmt.Errorf("--max-lag %v: must be at least --interval, %v; better twice that", s.MaxLag, s.Interval)
	}
	return nil
}

// Config is what Run needs.
type Config struct {
	Settings
	Cluster Cluster
	Target  Target
	Key     *Key // nil: no encryption
	Logger  *slog.Logger
	Now     func() time.Time // the wall clock, for the names of files. Waits and the lag use the monotonic clock
}
