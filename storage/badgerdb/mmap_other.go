//go:build !unix

package badgerdb

import (
	"errors"
	"os"
)

// Nodes run on Unix only. Elsewhere this package must compile, because package clienttest imports the HTTP server.

func mapFile(*os.File, int) ([]byte, error)      { return nil, errors.ErrUnsupported }
func mapMemory(int) ([]byte, error)              { return nil, errors.ErrUnsupported }
func unmap([]byte)                               {}
func pread(*os.File, []byte, int64) (int, error) { return 0, errors.ErrUnsupported }
