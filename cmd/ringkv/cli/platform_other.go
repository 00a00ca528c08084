//go:build !unix

package cli

import "errors"

// ErrPlatform is the error of the commands that run nodes.
var ErrPlatform = errors.New("nodes run only on Linux and macOS; on Windows, use WSL. " +
	"The client commands work here; name a node with --node")
