package importfile_test

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/text/encoding"
	"golang.org/x/text/encoding/charmap"
	utf "golang.org/x/text/encoding/unicode"
	"pgregory.net/rapid"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/importfile"
	"github.com/ringkv/ringkv/internal/test/seed"
)

// read returns the rows of a file as lines, and its notes.
func read(text, encoding string) (rows []string, notes string, err error) {
	r := importfile.New(strings.NewReader(text), encoding)
	for row, err := range r.Rows() {
		if err != nil {
			return rows, strings.Join(r.Notes(), "; "), err
		}
		rows = append(rows, show(&row))
	}
	return rows, strings.Join(r.Notes(), "; "), nil
}

func show(row *importfile.Row) string {
	if row.Err != nil {
		return fmt.Sprintf("%d: %v", row.Line, row.Err)
	}
	line := fmt.Sprintf("%q=%q", row.Item.Key, row.Item.Value)
	if row.Item.TTL != 0 {
		line += " ttl " + row.Item.TTL.String()
	}
	if row.Item.ContentType != "" {
		line += " as " + row.Item.ContentType
	}
	return line
}

var samples = []string{`"app/motd"="Grüße, 世界"`, `"app/port"="8080"`, `"app/quote"="said \"yes\"; then, no"`, `"app/rate"="0,5"`, `"app/zip"="01067"`}

func TestSamples(t *testing.T) {
	for _, name := range []string{"consul.json", "etcd.json", "excel-de.csv", "expected.ndjson", "plain.csv"} {
		text, err := os.ReadFile(filepath.Join("testdata", name))
		if err != nil {
			t.Fatal(err)
		}
		rows, notes, err := read(string(text), "")
		if err != nil || notes != "" || strings.Join(rows, "\n") != strings.Join(samples, "\n") {
			t.Errorf("%s: %v, notes %q, got\n%s", name, err, notes, strings.Join(rows, "\n"))
		}
	}
}

func encoded(t *testing.T, enc encoding.Encoding, text string) string {
	t.Helper()
	b, err := enc.NewEncoder().String(text)
	if err != nil {
		t.Fatal(err)
	}
	return b
}

const syntaxAdvice = "look for a comma after the last item, a comment, or text without quotes, such as NaN or Infinity"

func TestFiles(t *testing.T) {
	const table = "key,value\na,Grüße\n"
	unmarked := encoded(t, utf.UTF16(utf.LittleEndian, utf.IgnoreBOM), table)
	for _, test := range []struct {
		name, text, encoding string
		want                 string // rows
		notes, err           string // parts of them
	}{
		{name: "UTF-16 of Windows", text: encoded(t, utf.UTF16(utf.LittleEndian, utf.UseBOM), table), want: `"a"="Grüße"`},
		{name: "UTF-16 of others", text: encoded(t, utf.UTF16(utf.BigEndian, utf.UseBOM), table), want: `"a"="Grüße"`},
		{name: "UTF-16 without a mark", text: unmarked, err: "UTF-16 without a byte-order mark: save it as UTF-8, or add --encoding utf-16le"},
		{name: "UTF-16 without a mark below a blank line", text: "\n\x00" + unmarked, err: "UTF-16 without a byte-order mark"},
		{name: "named UTF-16", text: unmarked, encoding: "utf-16le", want: `"a"="Grüße"`},
		{name: "UTF-16 that is cut off", text: "\xff\xfe" + unmarked + "b", want: `"a"="Grüße"`, err: "line 3: the text is not valid"},
		{name: "zero byte and U+FFFD in a cell", text: "\ufeffkey,value\na,\x00\ufffd\n", want: `"a"="\x00` + "\ufffd" + `"`},
		{name: "mark and invalid UTF-8", text: "\ufeffkey,value\na,\xfc\n", err: `line 2: "\xfc" is not UTF-8`},
		{name: "named encoding", text: encoded(t, charmap.Windows1252, table), encoding: "windows-1252", want: `"a"="Grüße"`},
		{
			name: "unnamed encoding", text: encoded(t, charmap.Windows1252, table),
			err: `line 2: "Gr\xfc\xdfe" is not UTF-8. If it reads Grüße, the file is in windows-1252: add --encoding windows-1252`,
		},
		{name: "wrong encoding", text: "key,value\na,\x81\n", encoding: "windows-1253", err: "line 2: the text is not valid in this encoding"},
		{name: "unknown encoding", text: table, encoding: "klingon", err: `encoding "klingon" is not known`},
		{name: "needless encoding", text: table, encoding: "windows-1252", want: `"a"="GrÃ¼ÃŸe"`, notes: "the file looks like UTF-8"},
		{name: "mark and encoding", text: "\xef\xbb\xbf" + table, encoding: "windows-1252", want: `"a"="Grüße"`},

		{name: "order and letter case", text: "Value\tKEY\n1\ta\n", want: `"a"="1"`},
		{name: "optional columns", text: "key;value;ttl;Content-Type\na;1;24h;text/plain\nb;2;;\n", want: `"a"="1" ttl 24h0m0s as text/plain` + "\n" + `"b"="2"`},
		{name: "other columns", text: "id,key,value,note\n7,a,1,x\n", want: `"a"="1"`, notes: `not imported: the columns "id", "note"`},
		{name: "separator line", text: "sep=;\r\nkey;value\r\na;1\r\n", want: `"a"="1"`},
		{name: "title", text: "Prices 2024,,\n,,\nkey,value,\na,1,\n", want: `"a"="1"`, notes: "line 1: not imported: above the header"},
		{name: "empty rows", text: "\n\nkey,value\n\na,1\n,\n \t\n\nb, \n", want: `"a"="1"` + "\n" + `"b"=" "`, notes: "line 9: the key or the value begins or ends with a space"},
		{name: "no end of the last line", text: "key,value\na,1", want: `"a"="1"`},
		{name: "line ends of old Macs", text: "key,value\ra,1\rb,2\r", want: `"a"="1"` + "\n" + `"b"="2"`},
		{name: "line breaks in cells", text: "key,value\r\na,\"x\r\ny\nz\"\r\nb,\r\nc\r\n", want: `"a"="x\r\ny\nz"` + "\n" + `"b"=""` + "\n6: the row has only 1 of 2 cells"},
		{name: "spaces in cells", text: "key ,value \n a , 1 \n", want: `" a "=" 1 "`, notes: "line 2: the key or the value begins or ends with a space"},
		{name: "spaces after separators", text: "value, key\n1, a\n2,b\n", want: `"a"="1"` + "\n" + `"b"="2"`, notes: "spaces next to separators are not imported"},
		{name: "spaces before quotes", text: `"key", "value"` + "\n" + `"a", " x, y"`, want: `"a"=" x, y"`, notes: "spaces next to separators are not imported"},
		{name: "Markdown", text: "| key | value |\n|-----|-------|\n| a   |   1 2 |\n", want: `"a"="1 2"`, notes: "line 2: not imported: the rule below the header"},
		{name: "title in brackets", text: "[Settings]\nkey,value\na,1\n", want: `"a"="1"`, notes: "line 1: not imported: above the header"},
		{name: "comment and label", text: "# prices, in euro\nExported:,May\n\"A\" list\nkey,value\na,1\n", want: `"a"="1"`, notes: "lines 1, 2, 3: not imported: above"},
		{name: "header sorted with the rows", text: "app/a,1,\nkey,value,ttl\nzip,9,\n",
			want: "1: this looks like a row, but the header is in line 2: move the header to the top, or remove this line\n" + `"zip"="9"`},
		{name: "header in a value", text: "key\tvalue\na\tid,key,value\n", want: `"a"="id,key,value"`},
		{name: "cell under no name", text: "key,value,\nrate,0,5\n",
			want: `2: "5" is in column 3, which has no name: name the column, or write a value that contains the separator in quotes`},
		{name: "index of pandas", text: ",key,value\n0,a,1\n", want: `"a"="1"`, notes: "not imported: the columns without a name"},
		{name: "separator at the end", text: "key,value\na,Hello,\n", want: `"a"="Hello"`, notes: "line 2: not imported: a separator at the end"},
		{name: "two files", text: "key,value\na,1\nkey,value\nb,2\n", want: `"a"="1"` + "\n" + `"b"="2"`, notes: "line 3: not imported: the header is repeated"},
		{name: "two files of Excel", text: "\ufeffsep=;\nkey;value\na;1\n\ufeffsep=;\n\"Key\";Value\n", want: `"a"="1"`, notes: "line 5: not imported: the header is repeated"},
		{name: "two different tables", text: "key,value\na,1\nvalue,key\n2,b\n", want: `"a"="1"`, err: "line 3: this header has other columns than that in line 1"},
		{name: "repeated key", text: "key,value\na,1\na,2\n", want: `"a"="1"` + "\n" + `"a"="2"`, notes: "line 3 (as line 2): the key occurs again"},
		{name: "code fence", text: "\n```csv\nkey,value\na,1\n```\n", err: "line 2: this is a code fence"},
		{name: "separator in a value", text: "key,value\na,0,5\nb,1\n", want: "2: the row has 3 cells, but the header 2: write a value that contains the separator in quotes\n" + `"b"="1"`},
		{name: "quote in a cell", text: "key,value\na,\"x\"y\nb,5\" disk\n", want: "2: 'y' follows the closing quote of a cell: write quotes inside a cell twice\n" + `"b"="5\" disk"`},
		{name: "open quote", text: "key,value\na,1\nb,\"x\nc,2\n", want: `"a"="1"`, err: "line 3: the quote that begins here is never closed"},
		{name: "no key", text: "key,value\n,1\n", want: "2: the key is empty"},
		{name: "long key", text: "key,value\n" + strings.Repeat("k", 1025) + ",1\n", want: `2: the key "kkkkkkkkkkkkkkkkkkkk"… is 1025 bytes long: at most 1024 are possible`},
		{name: "TTL without a unit", text: "key,value,ttl\na,1,30\n", want: `"a"="1" ttl 30s`, notes: "line 2: the TTL has no unit, and is imported as seconds"},
		{name: "TTL that is a date", text: "key,value,ttl\na,1,1767225600\n", want: `2: the TTL "1767225600" is no duration from 1ms to 3650d, such as 30s, 24h or 7d`},
		{name: "no header", text: "a,1\nb,2\n", err: "it lacks a first line that names the columns key and value"},
		{name: "other names", text: "Product,Price\na,1\n", err: `it begins with "Product,Price". Name two of its columns with --key-column and --value-column`},
		{name: "two keys", text: "key,Key,value\na,b,1\n", err: "two columns are called key"},
		{name: "empty", err: "the file is empty"},
		{name: "only line ends", text: "\r\n", err: "the file is empty"},
		{name: "other encoding after an empty line", text: "\r\n\xdcbersicht\r\n" + table, err: "line 2: \"\\xdcbersicht\" is not UTF-8"},
		{name: "many empty lines", text: strings.Repeat("\n", 1<<16) + table, err: "begins with 64 KiB of white space"},
		{name: "key like a separator line", text: "key,value\nsep=,\n", notes: "line 2: not imported: the name of the separator"},
		{name: "listed line break", text: "key\tvalue\na\t\"x\\ny\"\n", err: `line 2: this looks like the output of "ringkv list --values": its escapes`},
		{name: "listed binary key", text: "key\tvalue\n\"\\xff\"\t1\n", err: "its escapes"},
		{name: "listed quote", text: "key\tvalue\na\t\"\\\"\"\nb\t5\n", err: "its escapes"},
		{name: "listed JSON string", text: "key\tvalue\r\na\t\"\\\"x\\\"\"\r\n", err: "its escapes"},
		{name: "listing below a comma", text: "key,value\na\t2,50\n", err: "the key is followed by a tab"},
		{name: "listing without commas", text: "key;value\n\"a\\n\"\t2\n", err: "the key is followed by a tab"},
		{name: "report below a header", text: "key,value\nkey,/n\na,1\n", err: "line 2: this looks like the output"},
		{name: "report below another separator", text: "key;value\nkey,/n\na,1;2\n", err: "one field would become"},
		{name: "report with a new header", text: "key,value\na,'+49 30\n", err: "the apostrophe"},
		{name: "report with a guard inside", text: "key,value\na,\"b;'=1\"\n", err: "the apostrophe"},
		{name: "apostrophes and tabs of data", text: "key,value\n\"a\tb\",'x'\nc,d\te\n", want: `"a\tb"="'x'"` + "\n" + `"c"="d\te"`},
		{name: "backslash without quotes", text: "key\tvalue\na\tC:\\new\n", want: `"a"="C:\\new"`},
		{name: "backslash in quoted JSON", text: "key\tvalue\na\t\"[\"\"\\n\"\"]\"\n", want: `"a"="[\"\\n\"]"`},
		{name: "backslash between commas", text: "key,value\na,\"C:\\new\"\n", want: `"a"="C:\\new"`},
		{name: "workbook", text: "PK\x03\x04...", err: "perhaps a spreadsheet: save it as CSV"},

		{name: "lines", text: `{"key_b64":"/w==","value_b64":"AP8=","ttl_ms":1500,"content_type":"image/png"}` + "\n\n" + `{"key":"b","value":"","ttl":"1h"}`,
			want: `"\xff"="\x00\xff" ttl 1.5s as image/png` + "\n" + `"b"="" ttl 1h0m0s`},
		{name: "whole export", text: `{"key":"a","value":"1","version":7}` + "\n" + `{"end":true,"count":1}` + "\n", want: `"a"="1"`},
		{name: "cut export", text: `{"key":"a","value":"1","version":7}` + "\n", want: `"a"="1"` + "\n" + `2: the last line of the export is missing, {"end":true,…}: the file was cut off, ` +
			`or is the output of "ringkv list --json", which lacks content types. To copy keys exactly, use "ringkv export". ` +
			"If the file is data, and you want it stored as it is written, add --as-data"},
		{name: "export with a gap", text: `{"key":"a","value":"1","version":7}` + "\n" + `{"end":true,"count":2}` + "\n", want: `"a"="1"` + "\n2: the export had 2 keys, but the file has 1: lines are missing or were added"},
		{name: "unknown member", text: `{"key":"a","valeu":"1"}` + "\n" + `{"key":"b","value":"2","note":"x"}`,
			want: "1: the object must have one of value and value_b64\n" + `"b"="2"`, notes: `the member "valeu"; not imported: the member "note"`},
		{name: "members of an end", text: `{"count":0,"key":"a","value":"1"}` + "\n" + `{"key":"b","value":"2","end":true,"count":1}`,
			want: `"a"="1"` + "\n" + `2: an object with a key or a value cannot have "end": remove that member`, notes: `the member "count"`},
		{name: "no strings", text: `{"key":7,"value":1.10}` + "\n" + `{"key":"b","value":{"x": ["\"", true]}}` + "\n" + `{"key":"c","value":null}`,
			want: `"7"="1.10"` + "\n" + `"b"="{\"x\":[\"\\\"\",true]}"` + "\n3: /value must be a string, not null", notes: "lines 1, 2: the value is no string"},
		{name: "indented by jq", text: "{\n \"key\": \"a\",\n \"value\": \"1\"\n}\n{\n \"key\": \"\"\n}\n", want: `"a"="1"` + "\n5: /key must be 1 to 1024 bytes long"},
		{name: "lines of old Macs", text: `{"key":"a","value":"1"}` + "\r" + `{"key":"b","value":"2"}` + "\r", want: `"a"="1"` + "\n" + `"b"="2"`},
		{name: "joined lines", text: `{"key":"a","value":"1"}` + "\n\ufeff" + `{"key":"b","value":"2"}`, want: `"a"="1"` + "\n" + `"b"="2"`},
		{name: "map", text: `{"a":"1"}`, want: `1: the object has no key: want objects such as {"key":"a","value":"1"}, ` +
			`which "jq to_entries" makes of {"a":"1"}; --key-column names another member. ` +
			"To store each object or row whole, name the field with its key by --key-field"},
		{name: "NaN", text: `{"key":"b","value":{"total":NaN}}`,
			want: `1: the JSON is malformed at "NaN}}": invalid character 'N' at start of value: ` + syntaxAdvice},
		{name: "comma in a line", text: `{"key":"b","value":{"total":1,}}`,
			want: `1: the JSON is malformed at "}}": invalid character '}' at start of string (expecting '"'): ` + syntaxAdvice},
		{name: "cut line", text: `{"key":"b","value":{"total":1`, want: "1: the JSON is cut off: the line ends inside of it"},
		{name: "comment", text: "// keys\n[]", err: "line 1: this is a comment"},

		{name: "array", text: `[{"key":"a","value":"8080"},{"key":"b","value":"two","ttl":"1s"}]`, want: `"a"="8080"` + "\n" + `"b"="two" ttl 1s`},
		{name: "array of PowerShell", text: `[{"Key":"a","Value":"x","TTL":"","ContentType":"a/b"}]`, want: `"a"="x" as a/b`},
		{name: "member twice", text: `[{"key":"a","value":"1","Value":"2"},{"key":"b","value":"1"}]`, want: "1: /value is repeated\n" + `"b"="1"`},
		{name: "array of texts", text: `["a"]`, want: `1: want an object, such as {"key":"a","value":"1"}`},
		{name: "comma at the end", text: "[\n{\"key\":\"a\",\"value\":\"1\"},\n]", want: `"a"="1"`,
			err: `line 2: the JSON is malformed at ",": invalid character ','`},
		{name: "fault deep in an element", text: "[\n{\"key\":\"a\",\n\"value\":one}\n]", err: `line 3: the JSON is malformed at "one}"`},
		{name: "text after a list", text: "[]\n\ndone", err: "line 3: something follows the end of the JSON"},
		{name: "two arrays", text: "[]\n[]", err: "line 2: something follows the end of the JSON"},
		{name: "Consul without flags", text: `[{"key":"a","value":"MQ=="}]`, want: `"a"="MQ=="`, notes: "all values look like base64"},
		{name: "etcd's list alone", text: `[{"key":"YQ==","mod_revision":2,"value":"MQ=="}]`,
			want: `1: "mod_revision" is a member of Consul or etcd, whose values are base64: import their output as it is, or remove the member`},

		{name: "Consul's HTTP API", text: `[{"LockIndex":0,"Key":"a","Flags":3,"Value":"MQ==","CreateIndex":5},{"Key":"b/","Flags":0,"Value":null}]`,
			want: `"a"="1"` + "\n" + `"b/"=""`, notes: "the flags of 1 keys are not imported"},
		{name: "mixed list", text: "[\n{\"key\":\"b\",\"flags\":0,\"value\":\"?\"},\n{\"key\":\"a\",\n\"value\":\"8080\"},\n{\"key\":\"c\",\"flags\":0}]",
			want: `2: "value" is not as Consul and etcd write it: illegal base64 data at input byte 0` + "\n" +
				`3: only some elements have "flags", which marks Consul's values in base64: add --format consul if all are from Consul, or import the two kinds from separate files` + "\n5: the element has no value"},
		{name: "odd flags", text: `[{"key":"a","flags":null,"value":""},{"key":"b","flags":0,"value":"MQ=="}]`,
			want: `1: only some elements have "flags", which marks Consul's values in base64: add --format consul if all are from Consul, or import the two kinds from separate files` + "\n" + `"b"="1"`},
		{name: "namespaces", text: `[{"key":"u","flags":0,"value":"YQ==","namespace":"a"},{"key":"v","flags":0,"value":"","namespace":"b"},` +
			`{"key":"u","flags":0,"value":"Yg==","namespace":"b"}]`, notes: "not imported: the namespaces",
			want: `"u"="a"` + "\n" + `"v"=""` + "\n" + `1: the key "u" is in the namespaces "default/a" and "default/b": export each by itself, and import it with a --prefix`},
		{name: "cut list", text: "[{\"key\":\"a\",\"flags\":0,\"value\":\"MQ==\"},\n", want: `"a"="1"`, err: "line 2: the JSON is cut off"},
		{name: "etcd with leases", text: `{"kvs":[{"key":"YQ==","value":"MQ==","lease":9},{"key":"Yg=="},{"key":"?"}],"count":3}`,
			want: `"a"="1"` + "\n" + `"b"=""` + "\n" + `1: the key "?" is not base64`, notes: "1 keys had a lease in etcd: here they do not expire"},
		{name: "etcd with --limit", text: `{"kvs":[{"key":"YQ==","value":"MQ==","lease":"0"}],"more":true,"count":9}`, want: `"a"="1"`, err: "partial: etcd had more keys"},
		{name: "etcd with --keys-only", text: `{"kvs":[{"key":"YQ=="}],"count":1}`, want: `"a"=""`, err: "partial: all values are empty"},
	} {
		t.Run(test.name, func(t *testing.T) {
			rows, notes, err := read(test.text, test.encoding)
			if got := strings.Join(rows, "\n"); got != test.want {
				t.Errorf("rows\n%s\nwant\n%s", got, test.want)
			}
			if test.notes == "" != (notes == "") || !strings.Contains(notes, test.notes) {
				t.Errorf("notes %q, want %q", notes, test.notes)
			}
			if test.err == "" != (err == nil) || err != nil && !strings.Contains(err.Error(), test.err) {
				t.Errorf("error %v, want %q", err, test.err)
			}
		})
	}
}

// A file with other names for the key or the value is no export, so the members of an export mean nothing in it.
func TestForeignVersionAndEndAreSkipped(t *testing.T) {
	for name, test := range map[string]struct{ text, want, notes string }{
		"numeric version": {`{"id":"a","doc":"1","version":3}`, `"a"="1"`, `the member "version"`},
		"textual version": {`[{"id":"a","doc":"1","Version":"v2"}]`, `"a"="1"`, `the member "Version"`},
		"end and count":   {`{"id":"a","doc":"1","end":true,"count":5}`, `"a"="1"`, `the member "end"; not imported: the member "count"`},
		"textual end":     {`{"id":"a","doc":"1","end":"10:30"}`, `"a"="1"`, `the member "end"`},
		"end without key": {`{"doc":"1","end":"10:30"}`, "1: the object has no id", ""},
	} {
		t.Run(name, func(t *testing.T) {
			r := importfile.New(strings.NewReader(test.text), "")
			r.KeyColumn, r.ValueColumn = "id", "doc"
			var rows []string
			for row, err := range r.Rows() {
				if err != nil || row.Item.Version != 0 {
					t.Fatalf("error %v, version %d", err, row.Item.Version)
				}
				rows = append(rows, show(&row))
			}
			if len(rows) != 1 || !strings.HasPrefix(rows[0], test.want) {
				t.Errorf("rows %q, want %s", rows, test.want)
			}
			if notes := strings.Join(r.Notes(), "; "); !strings.Contains(notes, test.notes) {
				t.Errorf("notes %q, want %q", notes, test.notes)
			}
		})
	}
}

// A fault that arises before the decoder of JSON is no fault of syntax, and has one line.
func TestReadErrorInJSONKeepsItsText(t *testing.T) {
	const encodingAdvice = "such as windows-1250 or shift_jis"
	for name, test := range map[string]struct{ text, begin, end string }{
		"in an element":    {"[\n{\"key\":\"gr\xfcn\"}]", `line 2: "gr\xfcn" is not UTF-8`, encodingAdvice},
		"between elements": {"[{},\n\xfc]", `line 2: "\xfc" is not UTF-8`, encodingAdvice},
		"output of jq":     {"{\n}\n{\n\"key\":\"gr\xfcn\"}", `line 4: "gr\xfcn" is not UTF-8`, encodingAdvice},
		"long element":     {"[\n\"" + strings.Repeat("x", 20<<20), "line 2: an element is longer than 8 MiB", "at most 1 MiB"},
	} {
		t.Run(name, func(t *testing.T) {
			_, _, err := read(test.text, "")
			if got := fmt.Sprint(err); !strings.HasPrefix(got, test.begin) || !strings.HasSuffix(got, test.end) {
				t.Errorf("error %s, want %s ... %s", got, test.begin, test.end)
			}
		})
	}
}

// TestTablesRoundTrip writes random tables as spreadsheets do, and reads them.
func TestTablesRoundTrip(t *testing.T) {
	cell := rapid.StringOfN(rapid.RuneFrom([]rune("aé世 \",;\t\r\n=0")), 0, 8, -1)
	seed.Check(t, func(t *rapid.T) {
		comma := rapid.SampledFrom([]string{",", ";", "\t", "|"}).Draw(t, "separator")
		end := rapid.SampledFrom([]string{"\n", "\r\n", "\r"}).Draw(t, "line end")
		items := rapid.SliceOfN(rapid.Custom(func(t *rapid.T) client.Item {
			return client.Item{Key: "k" + cell.Draw(t, "key"), Value: []byte(cell.Draw(t, "value"))}
		}), 1, 20).Draw(t, "items")
		quote := func(text string) string {
			if !strings.ContainsAny(text, "\",;\t\r\n|") {
				return text
			}
			return `"` + strings.ReplaceAll(text, `"`, `""`) + `"`
		}
		text := "Value" + comma + "Key" + end
		for _, it := range items {
			text += quote(string(it.Value)) + comma + quote(it.Key) + end
		}
		n := 0
		for row, err := range importfile.New(strings.NewReader(text), "").Rows() {
			if err != nil || row.Err != nil {
				t.Fatalf("%v, %v in %q", err, row.Err, text)
			}
			if row.Item.Key != items[n].Key || !bytes.Equal(row.Item.Value, items[n].Value) {
				t.Fatalf("row %d: %q=%q in %q", n, row.Item.Key, row.Item.Value, text)
			}
			n++
		}
		if n != len(items) {
			t.Fatalf("%d rows of %d in %q", n, len(items), text)
		}
	})
}

// FuzzRows shows that any file ends with rows or an error, that every row is within the limits, and that lines ascend.
func FuzzRows(f *testing.F) {
	for _, seed := range []string{
		"key,value\na,1\n", "sep=;\nkey;value\n\"a\"\"\";1", "\xff\xfek\x00e\x00", `{"key":"a","value":"b"}`, `[{"key":"a","flags":0,"value":"MQ=="}]`,
		`{"header":{},"kvs":[{"key":"YQ=="}],"count":1}`, "key,value\na,\xfc", "\"key\n", "[", "{", `{"kvs":`, `[1]`, "[{}]x", "\r\r",
	} {
		f.Add([]byte(seed), "")
		f.Add([]byte(seed), "windows-1252")
	}
	f.Fuzz(func(t *testing.T, text []byte, encoding string) {
		last, ended := 0, false
		for row, err := range importfile.New(bytes.NewReader(text), encoding).Rows() {
			if ended {
				t.Fatal("a row follows an error")
			}
			if ended = err != nil; ended {
				continue
			}
			if row.Line < last || row.Line < 1 {
				t.Fatalf("line %d after %d", row.Line, last)
			}
			last = row.Line
			if row.Err == nil && (row.Item.Key == "" || len(row.Item.Key) > api.MaxKeyBytes || row.Item.TTL < 0) {
				t.Fatalf("invalid item %+v", row.Item)
			}
		}
	})
}

// TestReadError shows that an error of the disk is not taken for the end of the file.
func TestReadError(t *testing.T) {
	broken := errors.New("the disk is broken")
	for _, text := range []string{"key,value\na,1\n", `{"key":"a","value":"1"}` + "\n", `[{"key":"a","flags":0,"value":"MQ=="},`, ""} {
		var last error
		for _, err := range importfile.New(&failingReader{strings.NewReader(text), broken}, "").Rows() {
			last = err
		}
		if !errors.Is(last, broken) {
			t.Errorf("%q: %v", text, last)
		}
	}
}

type failingReader struct {
	*strings.Reader
	err error
}

func (r *failingReader) Read(p []byte) (int, error) {
	if n, _ := r.Reader.Read(p); n > 0 {
		return n, nil
	}
	return 0, r.err
}
