// Package serve owns the command serve: a node's settings from flags, variables and a file, its log, and its start and stop.
//
// Package cluster implements the node. On Windows this package only compiles: the command fails with an error that says so.
package serve

import (
	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// app is the state of the command serve.
type app struct {
	*cli.App
	build         cli.BuildVersion
	start         StartFunc
	serveSettings *Config // nil until serve has read them
}

// ReportFunc prints the error that has ended serve in the format of its log, and returns the exit code. args is the command line.
type ReportFunc func(err error, args []string) int

// AddCommand adds serve to the root command. It starts its node with start.
func AddCommand(root *cobra.Command, shared *cli.App, build cli.BuildVersion, start StartFunc) ReportFunc {
	a := &app{App: shared, build: build, start: start}
	cli.AddTo(root, cli.GroupCluster, a.serveCommand())
	return a.reportServe
}
