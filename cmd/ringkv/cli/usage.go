package cli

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
	GroupCluster = "cluster"
	GroupKeys    = "keys"
	GroupLook    = "look"
)

// PrepareRoot gives the root command its streams, its groups, and the form of its help and errors.
func (a *App) PrepareRoot(root *cobra.Command) {
	root.SuggestionsMinimumDistance = 2 // changed letters
	root.SetUsageTemplate(strings.ReplaceAll(root.UsageTemplate(), ".FlagUsages", fmt.Sprintf(".FlagUsagesWrapped %d", output.Width)))
	root.SetVersionTemplate("{{.Version}}\n")
	root.SetIn(a.Stdin)
	root.SetOut(a.Stdout)
	root.SetErr(a.Stderr)
	root.SetFlagErrorFunc(func(cmd *cobra.Command, err error) error { return UsageError(cmd, flagError(cmd, err)) })
	root.AddGroup(
		&cobra.Group{ID: GroupCluster, Title: "Run a cluster:"},
		&cobra.Group{ID: GroupKeys, Title: "Read and write keys:"},
		&cobra.Group{ID: GroupLook, Title: "Inspect a cluster:"},
	)
}

// AddTo adds commands to a group of the root command.
func AddTo(root *cobra.Command, group string, commands ...*cobra.Command) {
	for _, c := range commands {
		c.GroupID = group
		root.AddCommand(c)
	}
}

// FinishRoot applies the rules for all flags and arguments. Call it when root has all its commands.
func FinishRoot(root *cobra.Command) {
	completeNoFiles(root)
	refuseEmpty(root)
	acceptUnits(root)
	showUnits(root)
}

// completeNoFiles turns off the shells' completion of file names for all arguments and flags that CompleteFiles is not set for.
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

// CompleteFiles makes shells complete file names.
func CompleteFiles(*cobra.Command, []string, string) ([]cobra.Completion, cobra.ShellCompDirective) {
	return nil, cobra.ShellCompDirectiveDefault
}

// FileFlags makes shells complete file names for the named flags.
func FileFlags(cmd *cobra.Command, names ...string) {
	for _, name := range names {
		_ = cmd.RegisterFlagCompletionFunc(name, CompleteFiles) // fails only for an unknown flag
	}
}

// UsageArgs returns a check of the arguments whose errors are usage errors and show the form of the command.
func UsageArgs(check cobra.PositionalArgs) cobra.PositionalArgs {
	return func(cmd *cobra.Command, args []string) error {
		err := check(cmd, args)
		form := strings.TrimSuffix(cmd.UseLine(), " [flags]")
		switch {
		case err == nil:
			return nil
		case len(args) == 0:
			return UsageError(cmd, fmt.Errorf("arguments are missing: want %s", form))
		case cmd.HasSubCommands():
			return UsageError(cmd, withSuggestions(cmd, args[0], err))
		default:
			return UsageError(cmd, fmt.Errorf("unexpected argument %q: want %s", args[len(args)-1], form))
		}
	}
}

// foreignCommands has ringkv's counterparts of commands of redis-cli, etcdctl and consul, and of those that it had earlier.
var foreignCommands = map[string]string{
	"set": "put", "setnx": "put --if-absent", "setex": "put --ttl", "mset": "txn --put KEY=VALUE", "cas": "put --if-match",
	"mget": "get", "exists": "get", "ttl": "get --json", "keys": "list", "scan": "list", "dbsize": "count",
	"incr": "txn --add KEY=1", "incrby": "txn --add KEY=N", "add": "txn --add KEY=N", "decr": "txn --add KEY=-1", "decrby": "txn --add KEY=-N",
	"expire": "touch --ttl", "lease": "put --ttl", "unlink": "delete", "multi": "txn", "subscribe": "watch", "elect": "lock",
	"ping": "healthcheck", "info": "status", "member": "status", "members": "status", "endpoint": "status", "snapshot": "backup",
	"kv": "get or put or list, without kv", "patch": "txn --patch KEY=JSON",
	"journal resume": "ringkv group skip", "journal forget": "ringkv group delete",
}

// withSuggestions adds its counterpart, or commands with similar names, to the error for an unknown command.
func withSuggestions(cmd *cobra.Command, unknown string, err error) error {
	meant := cmd.SuggestionsFor(unknown)
	_, typed, _ := strings.Cut(cmd.CommandPath()+" "+strings.ToLower(unknown), " ")
	if ours, ok := foreignCommands[typed]; ok {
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

// UsageError returns err with the exit code for wrong usage and a reference to the help.
func UsageError(cmd *cobra.Command, err error) error {
	return &CodedError{Code: ExitUsage, Err: fmt.Errorf("%w\nTry: %s --help", err, cmd.CommandPath())}
}

// Examples indents lines for cobra's help.
func Examples(lines ...string) string { return "  " + strings.Join(lines, "\n  ") }
