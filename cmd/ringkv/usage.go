package main

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// The groups of commands in the help of the root command.
const (
	groupCluster = "cluster"
	groupKeys    = "keys"
	groupLook    = "look"
)

// prepareRoot gives the root command its streams, its groups, and the form of its help and errors.
func (a *App) prepareRoot(root *cobra.Command) {
	root.SuggestionsMinimumDistance = 2 // changed letters
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages", fmt.Sprintf(".FlagUsagesWrapped %d", output.Width)))
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetIn(a.stdin)
	root.SetOut(a.stdout)
	root.SetErr(a.stderr)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return usageError(cmd, flagError(cmd, err)) })
	root.AddGroup(
		&cobra.Group{ID: groupCluster, Title: "Run a cluster:"},
		&cobra.Group{ID: groupKeys, Title: "Read and write keys:"},
		&cobra.Group{ID: groupLook, Title: "Inspect a cluster:"},
	)
}

// addTo adds commands to a group of the root command.
func addTo(root *cobra.Command, group string, commands ...*cobra.Command) {
	for _, c := range commands {
		c.GroupID = group
		root.AddCommand(c)
	}
}

// finishRoot applies the rules for all flags and arguments. Call it when root has all its commands.
func finishRoot(root *cobra.Command) {
	completeNoFiles(root)
	refuseEmpty(root)
	acceptUnits(root)
	showUnits(root)
}

// completeNoFiles turns off the shells' completion of file names for all arguments and flags that completeFiles is not set for.
func completeNoFiles(cmd *cobra.Command) {
	if cmd.ValidArgsFunction == nil {
		cmd.ValidArgsFunction = cobra.NoFileCompletions
	}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if _, known := cmd.GetFlagCompletionFunc(f.Name); !known && f.NoOptDefVal == "" {
			_ = cmd.RegisterFlagCompletionFunc(f.Name, cobra.NoFileCompletions) // fails only for an unknown flag
		}
	})
	for _, c := range cmd.Commands() {
		completeNoFiles(c)
	}
}

// completeFiles makes shells complete file names.
func completeFiles(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

// fileFlags makes shells complete file names for the named flags.
func fileFlags(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		_ = cmd.RegisterFlagCompletionFunc(name, completeFiles) // fails only for an unknown flag
	}
}

// usageArgs returns a check of the arguments whose errors are usage errors and show the form of the command.
func usageArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		err := check(cmd, args)
		form := strings.TrimSuffix(cmd.UseLine(), " [flags]")
		switch {
		case err == nil:
			return nil
		case len(args) == 0:
			return usageError(cmd, fmt.Errorf("arguments are missing: want %s", form))
		case cmd.HasSubCommands():
			return usageError(cmd, withSuggestions(cmd, args[0], err))
		default:
			return usageError(cmd, fmt.Errorf("unexpected argument %q: want %s", args[len(args)-1], form))
		}
	}
}

// foreignCommands has ringkv's counterparts of commands of redis-cli, etcdctl and consul.
var foreignCommands = map[string]string{
	"set": "put", "setnx": "put --if-absent", "setex": "put --ttl", "mset": "txn --put KEY=VALUE", "cas": "put --if-match",
	"mget": "get", "exists": "get", "ttl": "get --json", "keys": "list", "scan": "list", "dbsize": "count",
	"incr": "txn --add KEY=1", "incrby": "txn --add KEY=N", "add": "txn --add KEY=N", "decr": "txn --add KEY=-1", "decrby": "txn --add KEY=-N",
	"expire": "touch --ttl", "lease": "put --ttl", "unlink": "delete", "multi": "txn", "subscribe": "watch", "elect": "lock",
	"ping": "healthcheck", "info": "status", "member": "status", "members": "status", "endpoint": "status", "snapshot": "backup",
	"kv": "get or put or list, without kv", "patch": "txn --patch KEY=JSON",
}

// withSuggestions adds its counterpart, or commands with similar names, to the error for an unknown command.
func withSuggestions(cmd *cobra.Command, unknown string, err error) error {
	meant := cmd.SuggestionsFor(unknown)
	if ours, ok := foreignCommands[strings.ToLower(unknown)]; ok && !cmd.HasParent() {
		meant = []string{ours}
	}
	if len(meant) == 0 {
		return err
	}
	return fmt.Errorf("%w; did you mean %s?", err, strings.Join(meant, " or "))
}

// flagError adds the remedy to errors about a flag that is none, that lacks its value, or that takes no value, as in --key=config.
func flagError(cmd *cobra.Command, err error) error {
	if unknown, ok := errors.AsType[*pflag.NotExistError](err); ok {
		switch letters := unknown.GetSpecifiedShortnames(); {
		case cmd.Name() == "lock":
			return fmt.Errorf("%w. If it belongs to COMMAND, put -- before that: ringkv lock NAME -- COMMAND", err)
		case letters != "":
			return fmt.Errorf("%w. If it is an argument, put -- before it, and all flags before the --", err)
		case unknown.GetSpecifiedName() == "recurse" && cmd.Flags().Lookup("prefix") != nil:
			return fmt.Errorf("%w. Use --prefix PREFIX", err)
		}
	}
	if empty, ok := errors.AsType[*pflag.ValueRequiredError](err); ok && empty.GetFlag().Name == "prefix" {
		return fmt.Errorf("%w. Write the prefix after it, as in --prefix acct/", err)
	}
	if bad, ok := errors.AsType[*pflag.InvalidValueError](err); ok && bad.GetFlag().Value.Type() == "bool" {
		return fmt.Errorf("--%s takes no value, or true or false. If %q is an argument, put a space before it", bad.GetFlag().Name, bad.GetValue())
	}
	return err
}

// usageError returns err with the exit code for wrong usage and a reference to the help.
func usageError(cmd *cobra.Command, err error) error {
	return &codedError{code: exitUsage, err: fmt.Errorf("%w\nTry: %s --help", err, cmd.CommandPath())}
}

// examples indents lines for cobra's help.
func examples(lines ...string) string { return "  " + strings.Join(lines, "\n  ") }
