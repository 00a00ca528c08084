package archive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"syscall"
)

var (
	// ErrNoArchive is returned when a target has neither archive.json nor files of an archive.
	ErrNoArchive = errors.New("there is no archive")
	// ErrBadLabel is returned when archive.json is missing beside other files, damaged, or of a newer build.
	ErrBadLabel = errors.New("no usable " + labelName)
	// ErrWrongKey is returned when the key, or its absence, does not fit the archive or one of its files.
	ErrWrongKey = errors.New("wrong key")
	// ErrNoMoment is returned when the archive cannot restore the time that was asked for, or has several moments for it.
	ErrNoMoment = errors.New("no restore point")
	// ErrForeignFile is returned when a file is not what its name says, or belongs to another cluster.
	ErrForeignFile = errors.New("the file does not belong here: move it out of the archive")
	// ErrMismatch is returned when the merged files do not have the keys that the cluster had.
	ErrMismatch = errors.New("the files do not add up")
	// ErrOtherCluster is returned by Run when the cluster does not continue the archive's history.
	ErrOtherCluster = errors.New("the archive is of another cluster, or the cluster was restored or rolled back to older data: " +
		"name a new target")
)

// FileError says which file could not be read.
type FileError struct {
	Name string
	Err  error
	read int64 // stored bytes, until the error
}

func (e *FileError) Error() string { return fmt.Sprintf("file %s: %v", e.Name, e.Err) }
func (e *FileError) Unwrap() error { return e.Err }

// targetError is a failure of the target, as opposed to one of the cluster or of a file's content.
type targetError struct{ error }

func (e targetError) Unwrap() error { return e.error }

func asTargetError(err error) error {
	if err == nil {
		return nil
	}
	return targetError{err}
}

func isTargetError(err error) bool { return errors.As(err, new(targetError)) }

func isNoSpace(err error) bool {
	return isTargetError(err) && (errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT))
}

// sinkError is a failure of whoever takes the result of a merge.
type sinkError struct{ error }

func asSinkError(err error) error {
	if err == nil {
		return nil
	}
	return sinkError{err}
}

// withoutFile removes the name of the file from an error that the file has not caused.
func withoutFile(ctx context.Context, err error) error {
	if failed, ok := errors.AsType[sinkError](err); ok {
		return failed.error
	}
	return cmp.Or(ctx.Err(), err)
}
