package backups

import (
	"errors"
	"fmt"
	"io"
	"math"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/backup/backuplevel"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// admit returns the backup for a whole restore, unless it has keys that need a higher feature level. If only its records can tell, admit
// copies it to a temporary file first.
func (r *Restorer) admit(body io.Reader) (io.ReadCloser, error) {
	if r.cfg.Level() >= keyformat.RedisLevel {
		return io.NopCloser(body), nil
	}
	var all backuplevel.Selection
	body, needsCheck, err := all.Peek(body)
	if err != nil {
		return nil, badBackup(err)
	}
	if !needsCheck {
		return io.NopCloser(body), nil
	}
	file, err := r.spool(body)
	if err != nil {
		return nil, err
	}
	if err = r.checkLevel(file, all); err == nil {
		_, err = file.Seek(0, io.SeekStart)
	}
	if err != nil {
		_ = file.Close()
		return nil, err
	}
	return file, nil
}

// checkLevel returns an error if a selected key of a backup needs a higher feature level.
func (r *Restorer) checkLevel(file io.ReaderAt, selected backuplevel.Selection) error {
	if r.cfg.Level() >= keyformat.RedisLevel {
		return nil
	}
	switch err := selected.Check(io.NewSectionReader(file, 0, math.MaxInt64)); {
	case errors.As(err, new(*keyformat.LevelError)):
		return fmt.Errorf("%w: %w", keys.ErrUpgradePending, err)
	case err != nil:
		return badBackup(err)
	}
	return nil
}
