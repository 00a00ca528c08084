package keycmd

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/jsondoc"
)

const indexCreateLong = `Create an index, and wait until it is ready. The build goes on if you stop the
command. Run it again to resume the wait. It needs the permission admin.

An index has 1 to 4 fields. Records sort by the first field, then by the next,
and last by key. A field is a JSON Pointer, such as /customer/id, with its type
after a colon:

  text     a string; the default
  number   a number, compared by its exact value
  decimal  a number, or a string that contains only one, such as "19.90"
  time     a string such as 2027-01-01T00:00:00Z, with Z or an offset
  boolean  true or false

A field that is absent or null sorts first. A value of another type sorts last,
and makes its record a misfit. The command warns of misfits.

A field that none of at least 20 sampled records has is probably misspelled, so
it is refused. If records get that field only later, name it with --optional.

A definition never changes: create another index, and drop the old one.`

// indexFlags are the flags of index create.
type indexFlags struct {
	prefix   string
	allKeys  bool
	fields   []fieldindex.Field
	optional []fieldindex.Field // their types do not matter
}

func (a *app) indexCreateCommand() *cobra.Command {
	var f indexFlags
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "create NAME --prefix PREFIX --field POINTER[:TYPE]…",
		Short: "Create an index, and wait until it is ready",
		Long:  indexCreateLong,
		Example: cli.Examples("ringkv index create due --prefix orders/ --field /due:time",
			"ringkv index create by-seller --prefix orders/ \\", "  --field /seller --field /total:number"),
		Args: cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			x, err := f.index(args[0])
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			if _, err := compileIndex(&x); err != nil {
				return inTermsOfFlags(cmd, err)
			}
			a.noteLikelyMistakes(&f)
			return a.WithGivenTimeout(cmd, func(ctx context.Context, c *client.Client) error {
				return explainRefusal(cmd, &x, a.createIndex(ctx, c, x))
			})
		},
	})
	cmd.Flags().Lookup("timeout").Usage = "time limit; the wait has none unless this flag is given"
	cmd.Flags().Var(singleFlag(&f.prefix, "PREFIX"), "prefix", "index the keys with this prefix")
	cmd.Flags().BoolVar(&f.allKeys, "all-keys", false, "index every key, in place of --prefix")
	cmd.Flags().Var(fieldsFlag(&f.fields, fieldindex.Text), "field", "a field, such as /created:time; repeatable")
	optional := fieldsFlag(&f.optional, "")
	optional.form = "POINTER"
	cmd.Flags().Var(optional, "optional", "accept that no record has this field yet; repeatable")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON")
	return cmd
}

// index returns the definition that the flags give. Its errors name the flags.
func (f *indexFlags) index(name string) (api.Index, error) {
	switch {
	case f.allKeys && f.prefix != "":
		return api.Index{}, errors.New("want either --prefix or --all-keys")
	case !f.allKeys && f.prefix == "":
		return api.Index{}, errors.New("name the records with --prefix, as in --prefix orders/")
	case len(f.fields) == 0 || len(f.fields) > fieldindex.MaxFields:
		return api.Index{}, fmt.Errorf("give --field 1 to %d times, as in --field /seller --field /created:time", fieldindex.MaxFields)
	}
	x := api.Index{Name: name, Prefix: f.prefix, AllKeys: f.allKeys}
	for _, field := range f.fields {
		optional := slices.ContainsFunc(f.optional, hasPointer(field.Pointer))
		x.Fields = append(x.Fields, api.IndexField{Field: field.Pointer, Type: string(field.Type), Optional: optional})
	}
	for _, field := range f.optional {
		if !slices.ContainsFunc(f.fields, hasPointer(field.Pointer)) {
			return api.Index{}, fmt.Errorf("--optional %s is no field of the index: give it with --field too", plain(field.Pointer))
		}
	}
	return x, fieldindex.CheckName(name)
}

func hasPointer(pointer string) func(fieldindex.Field) bool {
	return func(f fieldindex.Field) bool { return f.Pointer == pointer }
}

// compileIndex checks a definition as a node does.
func compileIndex(x *api.Index) (*fieldindex.Index, error) {
	d := fieldindex.Definition{Name: x.Name, Prefix: []byte(x.Prefix)}
	for _, f := range x.Fields {
		d.Fields = append(d.Fields, fieldindex.Field{Pointer: f.Field, Type: fieldindex.Type(f.Type)})
	}
	return fieldindex.New(1, d)
}

// explainRefusal names the flags in an error of a create. The definition is valid, so a node refuses a pointer only if no sampled record
// has it, and a type only if the node is too old.
func explainRefusal(cmd *cobra.Command, x *api.Index, err error) error {
	refusal, ok := errors.AsType[*api.InvalidError](err)
	if !ok {
		return err
	}
	for i, f := range x.Fields {
		switch refusal.Where {
		case fmt.Sprintf("/fields/%d/field", i):
			const text = "%s is in none of the sampled records. %s. If records get this field only later, add --optional %[1]s"
			detail := fmt.Sprintf(text, plain(f.Field), spellingAdvice("--field", f.Field))
			return cli.UsageError(cmd, &api.InvalidError{Where: "--field", Detail: detail})
		case fmt.Sprintf("/fields/%d/type", i):
			return fmt.Errorf("%w: the type %s of --field needs a release after 0.9.0 on all nodes", api.ErrUpgradePending, f.Type)
		}
	}
	return inTermsOfFlags(cmd, err)
}

// noteLikelyMistakes tells of flags that are valid, but would give an index in which no query finds anything.
func (a *app) noteLikelyMistakes(f *indexFlags) {
	a.NotePattern(f.prefix)
	for _, field := range f.fields {
		if strings.Contains(field.Pointer, ",/") {
			a.Warn(fmt.Sprintf("--field %s is one field with a comma in its name: each field needs its own --field", plain(field.Pointer)))
		}
	}
}

func (a *app) createIndex(ctx context.Context, c *client.Client, x api.Index) error {
	show := output.Progress(a.Stderr)
	var last *api.IndexStatus
	err := c.CreateIndex(ctx, x, client.IndexProgress(func(s api.IndexStatus) {
		if last == nil && !a.AsJSON {
			_ = a.Printf("%s orders %s\n", s.Name, describeIndex(&s.Index)) // the last line reports an error of the stream
		}
		last = &s
		if !a.AsJSON {
			show(s.Name + " is " + cli.IndexState(&s))
		}
	}))
	show("")
	if err != nil {
		return explainWait(ctx, err, last)
	}
	if last.Misfits > 0 {
		a.warnOfMisfits(last)
	}
	a.warnOfTypos(ctx, c, &x)
	return a.PrintResult(last, "%s is ready\n", x.Name)
}

// explainWait says what has become of an index whose wait has ended early. last is nil if no progress is known.
func explainWait(ctx context.Context, err error, last *api.IndexStatus) error {
	failed, ok := errors.AsType[*client.Error](err)
	if !ok || failed.Outcome != api.Committed || errors.Is(err, client.ErrIndexNotFound) || errors.Is(err, client.ErrIndexExists) {
		return err
	}
	if deadline, limited := ctx.Deadline(); limited && time.Until(deadline) <= 0 {
		<-ctx.Done() // the same deadline of a connection may fire first
	}
	if ctx.Err() != nil && last != nil {
		err = fmt.Errorf("stopped waiting while %s is %s: %w", last.Name, cli.IndexState(last), context.Cause(ctx))
	}
	return fmt.Errorf("%w\nThe index is created, and its build goes on. Run the command again to resume the wait", err)
}

func (a *app) warnOfMisfits(s *api.IndexStatus) {
	records := cli.Counted(s.Misfits, "record")
	if s.Misfits >= fieldindex.MaxMisfits {
		records = "at least " + records
	}
	const warning = `in %s, a field does not fit its type, or the value is no JSON. No range includes such a field. ` +
		`"ringkv query %s --misfits --values" lists these records`
	a.Warn(fmt.Sprintf(warning, records, s.Name))
}

const (
	// sampledRecords is how many records warnOfTypos reads.
	sampledRecords = 100
	// checkedRecords is the number of records from which on nodes refuse a misspelled field, except below feature level 18.
	checkedRecords = 20
)

// warnOfTypos tells of a prefix without keys, and of fields that the first records lack, unless the node has checked them. The index is
// valid even so, and an error of the listing is no reason to fail the command.
func (a *app) warnOfTypos(ctx context.Context, c *client.Client, x *api.Index) {
	records, absent := 0, slices.Clone(x.Fields)
	for item, err := range c.List(ctx, client.ListOptions{Prefix: x.Prefix, Limit: sampledRecords}) {
		if err != nil {
			return
		}
		records++
		if records == 1 {
			a.warnOfTimesAsText(x, item.Value)
		}
		absent = slices.DeleteFunc(absent, func(f api.IndexField) bool {
			_, err := jsondoc.Lookup(item.Value, []byte(f.Field))
			return err == nil || f.Optional
		})
		if len(absent) == 0 {
			return
		}
	}
	if records == 0 {
		a.Note("the index is empty, because no key begins with %q", x.Prefix)
		return
	}
	if records >= checkedRecords && !predatesTotals(ctx, c, x.Name) {
		return
	}
	for _, f := range absent {
		a.Warn(fmt.Sprintf("the field %s is absent from the first %s: check its spelling", plain(f.Field), cli.Counted(records, "record")))
	}
}

// warnOfTimesAsText tells of a forgotten :time. As text, two spellings of one instant differ, so ranges would be almost right.
func (a *app) warnOfTimesAsText(x *api.Index, record []byte) {
	for _, f := range x.Fields {
		value, _ := jsondoc.Lookup(record, []byte(f.Field))
		if _, err := time.Parse(`"`+time.RFC3339+`"`, string(value)); err == nil && f.Type == string(fieldindex.Text) {
			const warning = "the first record has a time in %s, but the index compares that field as text. " +
				"For ranges of times, drop the index, and create it with --field %[1]s:time"
			a.Warn(fmt.Sprintf(warning, plain(f.Field)))
		}
	}
}
