//go:build !unix

package serve

import (
	"context"
	"log/slog"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// These limits are not used: CheckPlatform fails before.
const maxNameBytes, maxPartitions, maxReplicas, defaultIdleTimeout, defaultPipelineDeadline = 0, 0, 0, 0, 0

// CheckPlatform returns an error if this system cannot run nodes.
func CheckPlatform() error { return cli.ErrPlatform }

// StartNode always fails.
func StartNode(context.Context, Config, *slog.Logger) (Node, error) { return nil, cli.ErrPlatform }

// hasLeft reports whether err means that the node has left its cluster.
func hasLeft(error) bool { return false }

// hasDiverged reports whether err means that the node's data conflicts with that of the other nodes.
func hasDiverged(error) bool { return false }

func needsMigration(error) bool { return false }
