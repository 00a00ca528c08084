package badgerdb

import (
	"fmt"

	"github.com/ringkv/ringkv/storage/engine"
)

// CorruptError is returned when a file is damaged or missing. It matches engine.ErrCorrupt.
type CorruptError struct {
	Path   string // the file, or the directory if the file is not known
	Offset int64  // position of the damage, 0 if the whole file is concerned
	Reason string
	Err    error // cause, or nil
}

func (e *CorruptError) Error() string {
	cause := ""
	if e.Err != nil {
		cause = ": " + e.Err.Error()
	}
	return fmt.Sprintf("%v: %s at offset %d: %s%s", engine.ErrCorrupt, e.Path, e.Offset, e.Reason, cause)
}

// Unwrap returns engine.ErrCorrupt and the cause.
func (e *CorruptError) Unwrap() []error { return []error{engine.ErrCorrupt, e.Err} }

func corrupt(path string, offset int64, format string, args ...any) error {
	return &CorruptError{Path: path, Offset: offset, Reason: fmt.Sprintf(format, args...)}
}
