//go:build !unix

package disk

import (
	"errors"
	"os"
)

// Nodes run on Unix only. Elsewhere this package must compile, because package clienttest imports the HTTP server.

func flock(*os.File) error { return errors.ErrUnsupported }
