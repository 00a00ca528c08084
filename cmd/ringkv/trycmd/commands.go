// Package trycmd owns the commands with which people try ringkv: dev, demo and bench.
//
// It has their flags and their output. Packages localcluster, demo and bench do the work.
package trycmd

import (
	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// app is the receiver of this package's commands.
type app struct{ *cli.App }

// AddCommands adds this package's commands to the root command.
func AddCommands(root *cobra.Command, shared *cli.App) {
	a := &app{shared}
	cli.AddTo(root, cli.GroupCluster, a.devCommand(), a.demoCommand(), a.benchCommand())
}
