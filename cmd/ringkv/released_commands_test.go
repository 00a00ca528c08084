package main

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
)

var writeCommands = flag.String("write-released-commands", "", "file that TestWriteReleasedCommands writes")

// TestWriteReleasedCommands writes the snapshot for TestReleasedCommands. scripts/snapshot-release.sh runs it in the source
// of a released commit.
func TestWriteReleasedCommands(t *testing.T) {
	if *writeCommands == "" {
		t.Skip("only with -write-released-commands")
	}
	var b strings.Builder
	facts := commandFacts()
	for _, name := range slices.Sorted(maps.Keys(facts)) {
		fmt.Fprintf(&b, "%s: %q\n", name, facts[name])
	}
	if err := os.WriteFile(*writeCommands, []byte(b.String()), 0o644); err != nil {
		t.Fatal(err)
	}
}

// commandFacts returns the parts of the command line that scripts may use, with their meanings.
func commandFacts() map[string]string {
	facts := map[string]string{
		"exit code done": fmt.Sprint(cli.ExitOK), "exit code error": fmt.Sprint(cli.ExitError), "exit code wrong usage": fmt.Sprint(cli.ExitUsage),
		"exit code unknown outcome": fmt.Sprint(cli.ExitUnknown), "exit code node left": fmt.Sprint(cli.ExitLeft), "exit code interrupted": fmt.Sprint(cli.ExitInterrupted),
	}
	for _, code := range api.Codes() {
		facts["error "+string(code)] = fmt.Sprintf("HTTP status %d, exit code %d", code.Status(), cli.ExitCode(code.Sentinel()))
	}
	for _, name := range cli.KnownVariables(serve.FlagNames()) {
		facts["variable "+name] = ""
	}
	addCommand(facts, (&app{App: &cli.App{}}).rootCommand())
	return facts
}

func addCommand(facts map[string]string, cmd *cobra.Command) {
	name := "command " + cmd.CommandPath()
	facts[name] = ""
	for _, alias := range cmd.Aliases {
		facts[name+" alias "+alias] = ""
	}
	for n := range 4 {
		if cmd.Args == nil || cmd.Args(cmd, slices.Repeat([]string{"x"}, n)) == nil {
			facts[fmt.Sprintf("%s with %d arguments", name, n)] = ""
		}
	}
	host, _ := os.Hostname()
	add := func(f *pflag.Flag) {
		flagName := name + " --" + f.Name
		facts[flagName] = f.Value.Type()
		facts[flagName+" default"] = f.DefValue
		if f.DefValue == host {
			facts[flagName+" default"] = "the host's name"
		}
		if f.Shorthand != "" {
			facts[flagName+" shorthand"] = "-" + f.Shorthand
		}
		if f.NoOptDefVal != "" {
			facts[flagName+" without a value"] = f.NoOptDefVal
		}
	}
	cmd.InheritedFlags().VisitAll(add)
	cmd.Flags().VisitAll(add)
	for _, sub := range cmd.Commands() {
		addCommand(facts, sub)
	}
}
