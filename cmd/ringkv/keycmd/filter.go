package keycmd

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// filterHelp is the part of the help of list, query and totals that describes filterFlags.
const filterHelp = `--where keeps the records for which a condition holds. It can be repeated:

  /state=paid          the field equals the value
  '/total:number>=10'  the field is at least the value
  '/total:number<20'   the field is below the value
  '/paid!'  '!/paid'   the field is present, even as null, or it is absent

A field is a JSON Pointer. Its type is text, unless :number, :decimal, :time or
:boolean follows. The first =, < or > ends the field, and the rest is the value,
without JSON's quotes. All conditions must hold, but several = for one field are
alternatives. --where-null adds the alternative that it is null or absent.

A record with a field that does not fit its type is a misfit. If one might
match, --on-misfits fail ends the command with exit code 1. --on-misfits report
prints the result without the misfits, warns, and exits with 4.`

// filterFlags is the flags of list, query and totals that filter records, and say what happens to misfits.
type filterFlags struct {
	where     whereFlags
	onMisfits api.OnMisfits // "" without the flag, so that nodes of 0.9.0 accept the request
}

// addTo adds the flags to a command. usual is what the nodes do with its misfits by default.
func (f *filterFlags) addTo(cmd *cobra.Command, usual api.OnMisfits) {
	cmd.Flags().Var(&stepFlag{form: "CONDITION", set: f.where.add}, "where", whereForms+"; repeatable")
	cmd.Flags().Var(&stepFlag{form: "FIELD", set: f.where.addNull}, "where-null", "this field is null or absent; repeatable")
	usage := fmt.Sprintf("fail or report, if a misfit might match (default %s)", usual)
	cmd.Flags().Var(&stepFlag{form: "ACTION", set: f.setOnMisfits}, "on-misfits", usage)
}

func (f *filterFlags) setOnMisfits(text string) error {
	f.onMisfits = api.OnMisfits(text)
	if f.onMisfits != api.MisfitsFail && f.onMisfits != api.MisfitsReport {
		return errors.New("want fail or report")
	}
	return nil
}

// filtered calls read with the filters of the flags. read must create its client, and print its result. If the nodes have reported misfits,
// filtered then warns, and returns the exit code for that.
func (a *app) filtered(cmd *cobra.Command, f *filterFlags, read func([]client.Filter) error) error {
	filters, err := f.where.filters()
	if err != nil {
		return cli.UsageError(cmd, err)
	}
	for _, t := range f.where {
		if meant := t.meantType(); meant != "" {
			a.Warn(fmt.Sprintf("--where compares %s as text. Write %[1]s:%s to compare values, or %[1]s:text if you mean text", plain(t.Pointer), meant))
		}
	}
	var reported api.Misfits
	a.OnMisfits = reported.Add
	if err := read(filters); err != nil || reported.Count == 0 {
		return inTermsOfFlags(cmd, err)
	}
	a.Warn("the result may be incomplete: " + reported.String() + ". " + misfitRemedy)
	return cli.CommandExit(cli.ExitCondition)
}
