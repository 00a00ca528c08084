//go:build !unix

package main

import (
	"context"
	"log/slog"
)

// These limits are not used: checkPlatform fails before.
const maxNameBytes, maxPartitions, maxReplicas, defaultIdleTimeout = 0, 0, 0, 0

// checkPlatform returns an error if this system cannot run nodes.
func checkPlatform() error { return errPlatform }

func checkExpect(int, []string, string) error { return nil }

func storedName(string) string { return "" }

// startNode always fails.
func startNode(context.Context, serveConfig, *slog.Logger) (node, error) { return nil, errPlatform }

// hasLeft reports whether err means that the node has left its cluster.
func hasLeft(error) bool { return false }

// hasDiverged reports whether err means that the node's data conflicts with that of the other nodes.
func hasDiverged(error) bool { return false }
