package datacmd

import (
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"strconv"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/liverestore"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/clientrestore"
	"github.com/ringkv/ringkv/cmd/ringkv/importfile"
	"github.com/ringkv/ringkv/cmd/ringkv/redissource"
)

// importFlags are the flags of import.
type importFlags struct {
	encoding               string
	format                 string
	keyColumn, valueColumn string
	keyField               string
	prefix                 string
	ifAbsent, overwrite    bool
	asData                 bool
	skipBad                bool
	partial                bool
	dryRun                 bool
	groupFlags
}

const importLong = `Import the keys and values of a file, or with - of standard input. The command
detects these formats:

  JSON lines   from "ringkv export", or objects such as {"key":"a","value":"1"}
  JSON array   of such objects
  CSV          from a spreadsheet, separated by commas, semicolons or tabs. The
               first line names the columns key and value. The columns ttl (24h,
               7d, or a number of seconds) and content_type are optional
  Consul       from "consul kv export". Without "flags" it cannot be told from a
               JSON array: give --format consul, so that its base64 is decoded
  etcd         from "etcdctl get --prefix -w json"

If the key and the value have other names in a CSV or JSON file, give these with
--key-column and --value-column.

With --key-field, the file consists of documents. Each JSON object, or each row
of a table, is stored whole as JSON under the key in that field. Give a name, or
a JSON Pointer such as '/_id/$oid'. The cells of a row become strings, and empty
cells are left out. Two documents must not have the same key.

Values are stored as they are written: 01067 and 0,5 stay text.

A line of "ringkv export" has the version of its key. If the key now has another
version and another value, the command leaves the key, names it, and exits with
4 after it has imported the others. --overwrite replaces such keys. Rows without
a version replace their keys, unless --if-absent is given.

A file that looks like the output of "ringkv list" is refused, unless --as-data
is given. To copy keys, use "ringkv export".

The whole file is checked first. If a row cannot be imported, the command prints
its line and writes nothing, unless --skip-bad is given. It also reports the
other lines and columns that it skips. Standard input is first copied to a file
in TMPDIR.

To import from a running Redis, give redis://[USER@]HOST[:PORT], rediss:// for
TLS, or unix:///PATH. Stop its writers first. The command imports strings,
hashes, sets and sorted sets, with their databases and TTLs. /N after the port
selects one database. The password is read from REDISCLI_AUTH. All keys are
checked and copied to TMPDIR first. To import a dump.rdb, load it into a
redis-server.

` + groupRulesHelp + `

If the file contains a group of the cluster that has not declared its effects,
the command writes nothing. Name them with --effects.

The import is not atomic. If it fails midway, you can safely run it again. If a
key occurs more than once in a file of keys and values, its last row wins, or
with --if-absent its first.`

func (a *app) importCommand() *cobra.Command {
	var f importFlags
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "import FILE|-|URL",
		Short: "Import keys from a file or from a running Redis",
		Long:  importLong,
		Example: cli.Examples(
			"ringkv import data.ndjson", "ringkv import prices.csv --prefix price/ --dry-run",
			"ringkv import prices.csv --key-column article --value-column price", "consul kv export | ringkv import - --if-absent",
			"ringkv import users.json --key-field id --prefix user/", "ringkv import redis://127.0.0.1:6379 --dry-run"),
		Args: cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if f.ifAbsent && f.overwrite {
				return cli.UsageError(cmd, errors.New("--if-absent keeps existing keys, and --overwrite replaces them: leave one out"))
			}
			if redissource.IsURL(args[0]) {
				return a.importRedis(cmd, &f, args[0])
			}
			if err := f.check(cmd); err != nil {
				return cli.UsageError(cmd, err)
			}
			in, err := a.openImport(cmd.Context(), args[0], f.dryRun)
			if err != nil {
				return err
			}
			defer in.close()
			return a.runImport(cmd, &f, args[0], in)
		},
		ValidArgsFunction: cli.CompleteFiles,
	})
	cmd.Flags().StringVar(&f.encoding, "encoding", "", "encoding of the file if it is not UTF-8 and has no byte-order mark, such as windows-1252")
	cmd.Flags().StringVar(&f.format, "format", "", "consul: the values are base64, as Consul writes them (default: detected)")
	cmd.Flags().StringVar(&f.keyColumn, "key-column", "key", "name of the column, or of the JSON member, with the keys")
	cmd.Flags().StringVar(&f.valueColumn, "value-column", "value", "name of the column, or of the JSON member, with the values")
	cmd.Flags().StringVar(&f.keyField, "key-field", "",
		"store each object or row whole, under the key in this field: a name or a JSON Pointer")
	cmd.Flags().StringVar(&f.prefix, "prefix", "", "prefix to add to every key")
	cmd.Flags().BoolVar(&f.ifAbsent, "if-absent", false, "skip keys that already exist")
	cmd.Flags().BoolVar(&f.overwrite, "overwrite", false, "also replace keys that have changed since the export")
	cmd.Flags().BoolVar(&f.asData, "as-data", false,
		"import the file as it is written, even if it looks like the output of list, or has a row of sums")
	cmd.Flags().BoolVar(&f.skipBad, "skip-bad", false, "skip and report rows that cannot be imported")
	cmd.Flags().BoolVar(&f.partial, "allow-partial", false, "import an export of etcd that lacks keys or values, one node of a Redis Cluster, or a Redis that clients write to")
	cmd.Flags().BoolVar(&f.dryRun, "dry-run", false, "only check the file or the Redis server")
	f.addFlags(cmd)
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	return cmd
}

func (f *importFlags) check(cmd *cobra.Command) error {
	for _, name := range []string{"key-column", "value-column"} {
		if f.keyField != "" && cmd.Flags().Changed(name) {
			return fmt.Errorf("--key-field stores whole documents, and --%s is for a file of keys and values: leave one out", name)
		}
	}
	if _, err := importfile.Encoding(f.encoding); f.encoding != "" && err != nil {
		return fmt.Errorf("--encoding: %w", err)
	}
	switch key, value := strings.TrimSpace(f.keyColumn), strings.TrimSpace(f.valueColumn); {
	case f.format != "" && !strings.EqualFold(f.format, "consul"):
		return fmt.Errorf("--format %q: only consul needs this flag. Leave it out: CSV, JSON and exports of etcd are recognised", f.format)
	case f.keyField != "" && f.format != "":
		return errors.New("an export of Consul has keys and values, not documents: leave out --key-field or --format")
	case key == "" || value == "":
		return errors.New("--key-column and --value-column need the name of a column")
	case strings.EqualFold(key, value):
		return fmt.Errorf("--key-column and --value-column are both %q: name two columns", key)
	case f.format != "" && (key != "key" || value != "value"):
		return errors.New("the names in an export of Consul are fixed: leave out --key-column and --value-column")
	}
	return nil
}

func (f *importFlags) reader(file io.Reader) *importfile.Reader {
	r := importfile.New(file, f.encoding)
	r.KeyColumn, r.ValueColumn, r.Consul = f.keyColumn, f.valueColumn, f.format != ""
	r.KeyField = f.keyField
	r.AsData = f.asData
	return r
}

// runImport checks a file, and then writes its keys.
func (a *app) runImport(cmd *cobra.Command, f *importFlags, name string, in *importInput) error {
	found, err := a.checkImport(cmd.Context(), f, in.first)
	if cli.Interrupted(cmd.Context(), err) {
		return err
	}
	if failed := (*spoolError)(nil); errors.As(err, &failed) {
		return failed
	}
	if err != nil {
		return &cli.CodedError{Code: cli.ExitUsage, Err: fmt.Errorf("%s: nothing was written: %w", name, err)}
	}
	if f.dryRun {
		return a.printImported(f, "would import", client.ImportResult{Written: found.keys}, found)
	}
	items := f.items(in.again, found.keys)
	if f.comparesVersions() && found.versioned && found.repeated > 0 {
		// The write of an earlier row would look like a newer write to the key's last row.
		if items, err = found.counter.lastOfEachKey(cmd.Context(), items); err != nil {
			return err
		}
		found.keys -= found.repeated
		found.repeated = 0
	}
	return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error { return a.writeImport(ctx, c, f, items, found) })
}

// comparesVersions reports whether a row with a version may replace only that version of its key.
func (f *importFlags) comparesVersions() bool { return !f.overwrite && !f.ifAbsent }

// writeImport writes the items of a file that has been checked.
func (a *app) writeImport(ctx context.Context, c *client.Client, f *importFlags, items iter.Seq2[client.Item, error], found fileCheck) error {
	p := a.NewKeyProgress("imported")
	defer p.End()
	var changed, shown int
	restore, err := a.newImport(ctx, c, f, &found.survey, items, client.ImportOptions{
		IfAbsent:    f.ifAbsent,
		IfUnchanged: f.comparesVersions(),
		Progress: func(r client.ImportResult) {
			shown = max(shown, r.Written+r.Existed+r.Changed+r.Equal) // keys that looked like those of journals are written in a second go
			p.Set(int64(shown), int64(found.keys))
		},
		OnChanged: func(key string) {
			p.End()
			changed++
			a.Warn(fmt.Sprintf("the key %q was not imported, because it has another version and value", key))
		},
	})
	if err != nil {
		return err
	}
	done, err := restore.Run(ctx, items)
	if p.End(); err != nil {
		return found.interrupted(&done, err)
	}
	return a.endImport(f, &done, changed, found)
}

// newImport checks that the items can be imported, and writes nothing.
func (a *app) newImport(
	ctx context.Context, c *client.Client, f *importFlags, survey *liverestore.Survey, items iter.Seq2[client.Item, error],
	write client.ImportOptions,
) (*clientrestore.Restore, error) {
	token, err := a.limitedToken(ctx, c)
	if err == nil {
		err = f.checkRights(ctx, token, items)
	}
	if err != nil {
		return nil, err
	}
	cfg := f.config(survey)
	cfg.Import, cfg.Into = true, f.prefix
	return clientrestore.New(ctx, c, token, cfg, write)
}

// endImport prints the result of an import that has run to its end, and returns what it has left out. So many keys have changed since
// the export.
func (a *app) endImport(f *importFlags, done *liverestore.Result, changed int, found fileCheck) error {
	result := client.ImportResult{Written: int(done.Keys), Changed: changed, Equal: int(done.Skipped)}
	if f.ifAbsent {
		result.Existed, result.Equal = result.Equal, 0
	}
	if err := a.printImported(f, "imported", result, found); err != nil {
		return err
	}
	report := &restoreReport{stderr: a.Stderr}
	report.addResult(done)
	for _, note := range report.lines {
		_, _ = fmt.Fprintf(a.Stderr, "ringkv: %s\n", note)
	}
	if changed > 0 {
		const text = "%w: the import has left %s with another version and value than in the file, so that no newer write is undone: " +
			"export such keys again and repeat your change, or replace them with --overwrite"
		report.missing = errors.Join(fmt.Errorf(text, client.ErrConditionFailed, cli.Counted(changed, "key")), report.missing)
	}
	return report.exit()
}

// fileCheck is what the first reading of a file or a server has found.
type fileCheck struct {
	format    string
	unit      string // what bad counts: rows or keys
	keys, bad int    // keys includes repeated
	repeated  int    // rows whose key an earlier row has
	uncounted bool   // the file has too many rows to tell how many are repeated
	expired   int    // of the keys, before they could be written
	versioned bool   // some row has a version
	counter   keyCounter
	survey    liverestore.Survey
}

// interrupted returns the error of an import that has failed while it wrote.
func (found *fileCheck) interrupted(done *liverestore.Result, err error) error {
	unit := "keys"
	if found.repeated > 0 || found.uncounted {
		unit = "rows"
	}
	return fmt.Errorf("%d of %d %s were imported; run the import again, which is safe: %w", done.Keys, found.keys, unit, err)
}

// maxBadRows is how many bad rows are printed if they stop the import.
const maxBadRows = 20

// checkImport reads the whole file. It prints bad rows, which are an error without --skip-bad.
func (a *app) checkImport(ctx context.Context, f *importFlags, file io.Reader) (fileCheck, error) {
	found := fileCheck{unit: "rows"}
	r := f.reader(file)
	p := a.NewKeyProgress("checked")
	defer p.End()
	for row, err := range r.Rows() {
		if err == nil {
			err = ctx.Err()
		}
		if errors.Is(err, importfile.ErrPartial) {
			if !f.partial {
				return found, fmt.Errorf("%w: export it again without that flag, or import it as it is with --allow-partial", err)
			}
			break
		}
		if err != nil {
			return found, err
		}
		if err := f.prepare(&row); err == nil {
			found.keys++
			found.versioned = found.versioned || row.Item.Version != 0
			found.counter.add(row.Item.Key)
			found.survey.Add(new(clientrestore.ItemOf(&row.Item)))
			p.Set(int64(found.keys), 0)
			continue
		} else if found.bad++; found.bad <= maxBadRows || f.skipBad {
			p.End()
			_, _ = fmt.Fprintf(a.Stderr, "ringkv: line %d: %v\n", row.Line, err)
		}
	}
	p.End()
	for _, note := range r.Notes() {
		_, _ = fmt.Fprintf(a.Stderr, "ringkv: %s\n", note)
	}
	repeated, known := found.counter.repeated()
	found.format, found.repeated, found.uncounted = r.Format(), repeated, !known
	switch {
	case found.bad > 0 && !f.skipBad:
		return found, fmt.Errorf("%d of %d rows cannot be imported: fix them, or leave them out with --skip-bad", found.bad, found.bad+found.keys)
	case found.keys == 0 && found.bad == 0 && found.format != "JSON lines": // which then are a whole export of no keys
		return found, fmt.Errorf("it has no keys (read as %s)", found.format)
	}
	return found, nil
}

// prepare adds the prefix to the key of a row. It returns why the row cannot be imported.
func (f *importFlags) prepare(row *importfile.Row) error {
	if row.Err != nil || f.prefix == "" {
		return row.Err
	}
	row.Item.Key = f.prefix + row.Item.Key
	if row.Item.Version != 0 {
		row.Item.Version = api.MaxVersion // no key has it. The row's version is that of another key, and could match only by chance
	}
	return importfile.Check(&row.Item)
}

// errChanged is returned if a file has other rows when it is read again.
var errChanged = errors.New("the file was changed during the import")

// items reads the file again, and yields its valid rows. The check has found so many keys.
func (f *importFlags) items(file io.ReadSeeker, keys int) iter.Seq2[client.Item, error] {
	return func(yield func(client.Item, error) bool) {
		if _, err := file.Seek(0, io.SeekStart); err != nil {
			yield(client.Item{}, err)
			return
		}
		left := keys
		for row, err := range f.reader(file).Rows() {
			bad := err == nil && f.prepare(&row) != nil
			if bad && f.skipBad || f.partial && errors.Is(err, importfile.ErrPartial) {
				continue
			}
			if left--; bad || err != nil || left < 0 {
				err = errors.Join(errChanged, err)
			}
			if !yield(row.Item, err) || err != nil {
				return
			}
		}
		if left > 0 {
			yield(client.Item{}, errChanged)
		}
	}
}

// printImported prints the result in keys. r counts rows: a repeated key was written again, or with --if-absent has existed.
func (a *app) printImported(f *importFlags, verb string, r client.ImportResult, found fileCheck) error {
	unit := " keys"
	if f.ifAbsent && !f.dryRun {
		r.Existed = max(r.Existed-found.repeated, 0) // a key may have expired between two of its rows
	} else {
		r.Written = max(r.Written-found.repeated, 0)
		if found.uncounted {
			unit = " rows"
		}
	}
	parts := []string{verb + " " + strconv.Itoa(r.Written) + unit}
	if f.ifAbsent && !f.dryRun {
		parts = append(parts, strconv.Itoa(r.Existed)+" existed")
	}
	if r.Equal > 0 {
		parts = append(parts, strconv.Itoa(r.Equal)+" had the value already")
	}
	if r.Changed > 0 {
		parts = append(parts, strconv.Itoa(r.Changed)+" changed since the export and left")
	}
	if found.bad > 0 {
		parts = append(parts, strconv.Itoa(found.bad)+" bad "+found.unit+" skipped")
	}
	if found.expired > 0 {
		parts = append(parts, strconv.Itoa(found.expired)+" expired meanwhile")
	}
	return a.PrintResult(struct {
		Imported int    `json:"imported"`
		Existed  int    `json:"existed"`
		Equal    int    `json:"equal,omitempty"`
		Changed  int    `json:"changed,omitempty"`
		Skipped  int    `json:"skipped"`
		Expired  int    `json:"expired,omitempty"`
		Format   string `json:"format"`
		DryRun   bool   `json:"dry_run,omitempty"`
	}{r.Written, r.Existed, r.Equal, r.Changed, found.bad, found.expired, found.format, f.dryRun}, "%s (%s)\n", strings.Join(parts, ", "), found.format)
}
