//go:build !unix

package disk

import (
	"errors"
	"math"
)

// Nodes run on Unix only. Elsewhere this package must compile, because package clienttest imports the HTTP server.

// FreeBytes fails on this system.
func FreeBytes(string) (int64, error) { return 0, errors.ErrUnsupported }

// MaxFiles returns the limit of open files; there is none on this system.
func MaxFiles() int { return math.MaxInt }
