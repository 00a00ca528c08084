// Command ringkv is the only program of RingKV: a node (serve), a cluster on one machine (dev), the client commands, and a
// load generator (bench).
//
// This package only assembles the commands and runs one. They are in the packages serve, keycmd, datacmd, opscmd and trycmd below
// internal, and package cli has what they share.
package main

import (
	"context"
	"os"
	"os/signal"
	"syscall"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
	"github.com/ringkv/ringkv/cmd/ringkv/watchdog"
)

// version is the number of a release. scripts/release.sh sets it with -ldflags.
var version string

// revision is the commit of a build without version control. The Dockerfile sets it with -ldflags.
var revision string //nolint:gochecknoglobals // only the linker writes it

func main() {
	if len(os.Args) > 1 && (os.Args[1] == "serve" || os.Args[1] == "bench") { // the commands that use much CPU time
		serve.RelaxTimers()
	}
	shared := &cli.App{Stdin: os.Stdin, Stdout: output.Guard(os.Stdout), Stderr: output.Guard(os.Stderr), Env: os.Environ()}
	a := &app{App: shared, start: serve.StartNode}
	os.Exit(a.main(os.Args[1:]))
}

// app is the whole command line.
type app struct {
	*cli.App
	start serve.StartFunc // starts a node

	reportServe serve.ReportFunc // set by rootCommand
}

// main runs the command line args, and returns the exit code. The first SIGINT or SIGTERM cancels the command; the second one
// ends the process immediately.
func (a *app) main(args []string) int {
	if len(args) > 0 && args[0] == watchdog.Command {
		return a.Report(watchdog.Main(args[1:]), false)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	context.AfterFunc(ctx, stop) // restores the default effect of the next signal
	if len(args) > 0 {
		defer a.QueueOutput(args[0])()
	}
	root := a.rootCommand()
	root.SetArgs(args)
	cmd, err := root.ExecuteContextC(ctx)
	if err != nil && cmd != nil && cmd.Name() == "serve" {
		return a.reportServe(err, args)
	}
	return a.Report(err, cli.WantsJSON(cmd, args))
}
