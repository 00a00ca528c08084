package cli

import (
	"errors"
	"strings"

	"github.com/spf13/cobra"
)

// prefixFlag is --prefix for a command whose argument is the prefix. It is a switch, so that both "--prefix acct/", as with delete and
// backup, and "acct/ --prefix", as with etcdctl, leave the prefix an argument. "--prefix=acct/" adds that argument.
type prefixFlag struct {
	given bool
	args  []string
}

// Set implements pflag.Value.
func (p *prefixFlag) Set(text string) error {
	if p.given = true; text != "true" {
		p.args = append(p.args, text)
	}
	return nil
}

func (p *prefixFlag) String() string { return "false" }

// Type implements pflag.Value, for the help.
func (p *prefixFlag) Type() string { return "bool" }

// AcceptPrefix adds --prefix to cmd, which has its Args and RunE. isDefault says that the argument is a prefix without the flag too.
func (a *App) AcceptPrefix(cmd *cobra.Command, isDefault bool) {
	usage := "the argument is a prefix"
	if isDefault {
		usage += ", as it is without this flag"
	}
	var p prefixFlag
	cmd.Flags().VarPF(&p, "prefix", "", usage).NoOptDefVal = "true"
	hasPrefix := func(args []string) bool {
		return len(args) == 1 && (p.given || isDefault && !cmd.Flags().Changed("key"))
	}
	check, run := cmd.Args, cmd.RunE
	cmd.Args = func(cmd *cobra.Command, args []string) error {
		if args = append(args, p.args...); p.given && len(args) != 1 {
			return UsageError(cmd, errors.New("--prefix needs one prefix, as in --prefix acct/"))
		}
		if hasPrefix(args) && args[0] == "" {
			return UsageError(cmd, emptyPrefixError(isDefault))
		}
		return check(cmd, args)
	}
	cmd.RunE = func(cmd *cobra.Command, args []string) error {
		args = append(args, p.args...)
		if hasPrefix(args) {
			a.NotePattern(args[0])
		}
		return run(cmd, args)
	}
}

// emptyPrefixError returns the refusal of an empty prefix. isOptional says that the command reads all keys if it gets no prefix.
func emptyPrefixError(isOptional bool) error {
	const text = "the prefix is empty, so it would select every key: give one after --prefix or as the argument. For all keys, "
	if isOptional {
		return errors.New(text + "leave it out")
	}
	return errors.New(text + `use "ringkv list --values"`)
}

// NotePattern tells users of Redis and of shells that a prefix has no wildcards.
func (a *App) NotePattern(prefix string) {
	if before, _, found := strings.Cut(prefix, "*"); found {
		a.Note("* is no wildcard: for all keys that begin with %[1]q, give the prefix %[1]q", before)
	}
}
