package keycmd

import (
	"errors"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/internal/jsondoc"
)

// formsHelp is the part of the help of list and query that describes the flags of listingForm.
const formsHelp = `With --values, the value follows after a tab, quoted like the key. That output
is for reading: "ringkv import" does not undo its quoting. To copy keys, use
"ringkv export". With --json, each line is a JSON object.

With --column, the output is CSV for a spreadsheet: a header, and for each key a
row with the key and the named fields of its JSON value. Text that would be a
formula, such as =1+1, gets a leading apostrophe. A value that is not JSON ends
the command with an error. The CSV is complete only if the exit code is 0.`

// listingForm is the flags of list and query that select what is printed for each key. --json is in the app.
type listingForm struct {
	values   bool
	pointers []string       // pointers has the values of --column.
	paths    []jsondoc.Path // paths has the parsed pointers. checkForm sets it.
}

func (a *app) formFlags(cmd *cobra.Command, form *listingForm) {
	cmd.Flags().BoolVar(&form.values, "values", false, "also print the values")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON lines, with values and versions")
	cmd.Flags().Var(&stepFlag{form: "POINTER", set: form.addColumn}, "column", "print CSV with this field, such as /total; repeatable")
}

func (f *listingForm) addColumn(pointer string) error {
	f.pointers = append(f.pointers, pointer)
	return nil
}

func (f *listingForm) isCSV() bool { return len(f.pointers) > 0 }

// checkForm validates the flags, and parses the pointers.
func (a *app) checkForm(form *listingForm) error {
	switch {
	case form.isCSV() && a.AsJSON:
		return errors.New("--column prints CSV, and --json prints JSON: leave one out")
	case form.isCSV() && form.values:
		return errors.New("--column prints fields as CSV, and --values prints whole values: leave one out")
	}
	for _, pointer := range form.pointers {
		if strings.HasPrefix(pointer, "--") {
			return fmt.Errorf("--column has no value, but is followed by the flag %s: give a JSON Pointer, such as /total", plain(pointer))
		}
		path, err := jsondoc.ParsePath(pointer)
		if err != nil {
			return fmt.Errorf("--column: %w", err)
		}
		form.paths = append(form.paths, path)
	}
	return nil
}

// printsOnlyKeys reports whether the values need not be read.
func (a *app) printsOnlyKeys(form *listingForm) bool {
	return !form.values && !form.isCSV() && !a.AsJSON
}
