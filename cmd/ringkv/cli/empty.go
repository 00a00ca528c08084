package cli

import (
	"cmp"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
)

// An unset variable in a script becomes an empty argument, or without quotes no argument at all. Neither may make a command select,
// grant or change more keys, or other ones. So commands refuse every empty flag and argument, except those in mayBeEmpty. A new command or
// flag is safe without an entry.

// anything is the entry of mayBeEmpty for a command that checks nothing.
const anything = "*"

// mayBeEmpty has, by command, the flags and arguments for which an empty value is harmless. An argument has its name in the usage line.
var mayBeEmpty = map[string]string{
	// An empty text is a value like any other.
	"query":  "--equal",
	"totals": "--equal",

	// An empty setting turns off what a variable or the configuration file has set. Config.validate has the exceptions.
	"serve": anything,

	"put":           "VALUE --content-type --content-encoding",
	"txn":           "--protocol",
	"import":        "--encoding --format",
	"lock":          "COMMAND ARG --owner", // lockFlags.check refuses the owner
	"bench":         "--protocol",
	"demo bank":     "--protocol",
	"demo shop":     "--protocol",
	"demo delivery": "--protocol",
}

// emptyAdvice says what an empty flag would do, and what to write instead. An entry for a command precedes one for the flag alone.
var emptyAdvice = map[string]string{
	"--if-match":        "the command would have no condition. Give the version that you have read, or leave the flag out",
	"--idempotency-key": "a retry would be applied again. Give a key, or leave the flag out",
	"--key-file":        "there would be no encryption. Name the file, or leave the flag out",
	"--secret-file":     "the command would use other credentials, or no TLS. Name the file, or leave the flag out",
	"--token-file":      "the command would use other credentials, or no TLS. Name the file, or leave the flag out",
	"--ca":              "the command would trust other authorities, or use no TLS. Name the file, or leave the flag out",
	"--dir":             "the data would be deleted at the end. Name a directory, or leave the flag out",
	"--at":              `an archive has many restore points. Give latest, or a time that "ringkv archive status" shows`,
	"--column":          "give a JSON Pointer, such as /total",
	"--where":           "the command would select more records. Give a condition, such as /state=paid, or leave the flag out",
	"--index":           "the total would be of all keys. Name an index, or leave the flag out",
	"--into":            "the keys would be written under their own names. Give another prefix, or leave the flag out",
	"--workload":        "the workload put would run. Name a workload, or leave the flag out",
	"--start":           "the range would have no lower bound. Give one, or leave the flag out",
	"--end":             "the range would have no upper bound. Give one, or leave the flag out",
	"--cursor":          "the changes before now would be skipped. Give a cursor, or leave the flag out",
	"backup --prefix":   "the backup would have every key. Give a prefix, or leave the flag out",
	"delete --prefix":   "it would delete every key. Give the prefix of the keys to delete",
	"import --prefix":   "the keys would be written without a prefix. Give one, or leave the flag out",
	"restore --prefix":  "it would restore every key. Give a prefix, or use --all-keys",

	"index create --prefix": "it would index every key. Give a prefix, or use --all-keys",
	"index create --field":  "give a JSON Pointer, such as /created:time",
	"token create --read":   "the token could read every key. Give a prefix, or use --read-all",
	"token create --write":  "the token could write every key. Give a prefix, or use --write-all",
	"token create --append": "the token could append to every key. Give a prefix, or use --append-all",
}

// refuseEmpty applies the rule to cmd and its subcommands.
func refuseEmpty(cmd *cobra.Command) {
	for _, sub := range cmd.Commands() {
		refuseEmpty(sub)
	}
	name := strings.TrimPrefix(cmd.CommandPath(), cmd.Root().Name()+" ")
	if mayBeEmpty[name] == anything {
		return
	}
	check := &emptyCheck{cmd: cmd, name: name, harmless: strings.Fields(mayBeEmpty[name])}
	cmd.Flags().VisitAll(func(f *pflag.Flag) {
		if f.NoOptDefVal == "" && !IsInteger(f) && f.Value.Type() != "duration" { // switches and numbers cannot parse an empty value
			f.Value = checkedValue{f.Value, "--" + f.Name, check}
		}
	})
	if checkArgs := cmd.Args; checkArgs != nil {
		// In "--equal $unset --column /total", the forgotten value is the cause of the surplus argument, so it is reported first.
		cmd.Args = func(cmd *cobra.Command, args []string) error {
			if errors.Is(check.refusal, errFlagAsValue) {
				return UsageError(cmd, check.refusal)
			}
			return checkArgs(cmd, args)
		}
	}
	cmd.PreRunE = func(_ *cobra.Command, args []string) error {
		if err := cmp.Or(check.refusal, check.arguments(args)); err != nil {
			return UsageError(cmd, err)
		}
		return nil
	}
}

// emptyCheck checks the command line of one command.
type emptyCheck struct {
	cmd      *cobra.Command
	name     string   // without "ringkv"
	harmless []string // from mayBeEmpty
	refusal  error    // of the first flag that was refused
}

// errFlagAsValue is returned when a flag has taken the next flag as its value.
var errFlagAsValue = errors.New("has no value, but is followed by the flag")

// flag checks one value of a flag. If an empty variable has no quotes, the next flag becomes the value, and has no effect itself:
// "import FILE --prefix $p --dry-run" would write.
func (c *emptyCheck) flag(flag, value string) error {
	next, _, _ := strings.Cut(value, "=")
	switch {
	case strings.HasPrefix(next, "--") && c.cmd.Flags().Lookup(next[2:]) != nil:
		return fmt.Errorf("%s %w %s: give it one, or leave it out", flag, errFlagAsValue, next)
	case value != "" || slices.Contains(c.harmless, flag):
		return nil
	}
	advice := cmp.Or(emptyAdvice[c.name+" "+flag], emptyAdvice[flag], "give it a value, or leave the flag out")
	return fmt.Errorf("%s is empty: %s", flag, advice)
}

// argumentName matches an argument in a usage line: KEY, [VALUE], and FILE in FILE|-.
var argumentName = regexp.MustCompile(` \[?([A-Z]+)`)

// arguments checks the positional arguments. The last one in the usage line may be repeated.
func (c *emptyCheck) arguments(args []string) error {
	names := argumentName.FindAllStringSubmatch(c.cmd.Use, -1)
	for i, arg := range args {
		name := "an argument"
		if len(names) > 0 {
			name = names[min(i, len(names)-1)][1]
		}
		if arg == "" && !slices.Contains(c.harmless, name) {
			return fmt.Errorf("%s is empty: want %s", name, strings.TrimSuffix(c.cmd.UseLine(), " [flags]"))
		}
	}
	return nil
}

// checkedValue passes each value of a flag to a check. After parsing, a list or a repeated flag would not show an empty one.
type checkedValue struct {
	pflag.Value
	flag  string
	check *emptyCheck
}

// Set implements pflag.Value.
func (v checkedValue) Set(text string) error {
	v.check.refusal = cmp.Or(v.check.refusal, v.check.flag(v.flag, text))
	return v.Value.Set(text)
}
