package secret

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/userfile"
)

// pollInterval is how often Watch reads the file. It takes over new contents at the second reading, because the file may be in the
// middle of a change at the first.
const pollInterval = 2 * time.Second

// Watch takes over new contents of the file at path until ctx ends, and then calls changed. It compares contents, because dates and
// inodes tell nothing about files behind symbolic links, as Kubernetes makes them. While the file cannot be used, the last secrets stay.
func (k *Keys) Watch(ctx context.Context, path string, log *slog.Logger, changed func([]Secret)) {
	var (
		last  []Secret // at the last reading, nil after an error
		fault userfile.Fault
	)
	for range routine.Ticks(ctx, pollInterval) {
		secrets, err := Read(path)
		k.setErr(err)
		if err != nil && fault.Due(err) {
			log.Error("the changed secret file cannot be used, the secrets that were read before stay in use until it is fixed",
				"error", err, "secrets", IDs(k.Secrets()))
		}
		if err != nil || !slices.Equal(secrets, last) {
			last = secrets
			continue
		}
		if fault.Clear() {
			log.Info("the secret file can be used again", "file", path)
		}
		if old := k.Secrets(); !slices.Equal(secrets, old) {
			k.Set(secrets)
			log.Info("took over the changed secret file", "file", path, "secrets", IDs(secrets), "before", IDs(old))
			changed(secrets)
		}
	}
}

// Err returns why Watch could not use the file at its last reading, or nil.
func (k *Keys) Err() error {
	k.mu.Lock()
	defer k.mu.Unlock()
	return k.fileErr
}

func (k *Keys) setErr(err error) {
	k.mu.Lock()
	defer k.mu.Unlock()
	k.fileErr = err
}
