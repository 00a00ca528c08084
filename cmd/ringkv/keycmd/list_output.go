package keycmd

import (
	"errors"
	"fmt"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/internal/jsondoc"
)

// outputHelp is the part of the help of list and query that describes the flags of listingOutput.
const outputHelp = `With --values, the value follows after a tab, quoted like the key. That output
is for reading. To copy keys, use "ringkv export". With --json, each line is a
JSON object.

With --column, the output is CSV for a spreadsheet: a header, and for each key a
row with the key and the named fields of its JSON value. Text that would be a
formula, such as =1+1, gets a leading apostrophe, even after a semicolon, a tab
or a line break. A value that is not JSON ends the command with an error. The
CSV is complete only if the exit code is 0.`

// listingOutput is the flags of list and query that select what is printed for each key. --json is in the app.
type listingOutput struct {
	values   bool
	pointers []string       // pointers has the values of --column.
	paths    []jsondoc.Path // paths has the parsed pointers. checkOutput sets it.
}

func (a *app) outputFlags(cmd *cobra.Command, wanted *listingOutput) {
	cmd.Flags().BoolVar(&wanted.values, "values", false, "also print the values")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON lines, with values and versions")
	cmd.Flags().Var(&stepFlag{form: "POINTER", set: wanted.addColumn}, "column", "print CSV with this field, such as /total; repeatable")
}

func (f *listingOutput) addColumn(pointer string) error {
	f.pointers = append(f.pointers, pointer)
	return nil
}

func (f *listingOutput) isCSV() bool { return len(f.pointers) > 0 }

// checkOutput validates the flags, and parses the pointers.
func (a *app) checkOutput(wanted *listingOutput) error {
	switch {
	case wanted.isCSV() && a.AsJSON:
		return errors.New("--column prints CSV, and --json prints JSON: leave one out")
	case wanted.isCSV() && wanted.values:
		return errors.New("--column prints fields as CSV, and --values prints whole values: leave one out")
	}
	for _, pointer := range wanted.pointers {
		path, err := jsondoc.ParsePath(pointer)
		if err != nil {
			return fmt.Errorf("--column: %w", err)
		}
		wanted.paths = append(wanted.paths, path)
	}
	return nil
}

// printsOnlyKeys reports whether the values need not be read.
func (a *app) printsOnlyKeys(wanted *listingOutput) bool {
	return !wanted.values && !wanted.isCSV() && !a.AsJSON
}
