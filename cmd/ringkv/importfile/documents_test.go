package importfile_test

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/importfile"
	"github.com/ringkv/ringkv/internal/jsondoc"
)

// documentCase is a file of documents. Each of want is a whole row as "key document", or the beginning of an error with its line.
type documentCase struct {
	name, field, text string // field is id by default
	asData            bool
	want              []string
	notes             string // a part of them
}

func (test *documentCase) run(t *testing.T) {
	r := importfile.New(strings.NewReader(test.text), "")
	r.KeyField, r.AsData = cmp.Or(test.field, "id"), test.asData
	var got []string
	for row, err := range r.Rows() {
		switch it := row.Item; {
		case err != nil:
			got = append(got, "fatal: "+err.Error())
		case row.Err != nil:
			got = append(got, fmt.Sprintf("line %d: %v", row.Line, row.Err))
		case it.ContentType != "application/json" || it.TTL != 0 || it.Version != 0:
			t.Errorf("item %+v", it)
		default:
			got = append(got, it.Key+" "+string(it.Value))
		}
	}
	if !slices.EqualFunc(got, test.want, strings.HasPrefix) {
		t.Errorf("rows\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(test.want, "\n"))
	}
	if notes := strings.Join(r.Notes(), "; "); test.notes == "" != (notes == "") || !strings.Contains(notes, test.notes) {
		t.Errorf("notes %q, want %q", notes, test.notes)
	}
}

func TestJSONDocuments(t *testing.T) {
	const ada = `{"z":1234567824702058497,"id":"u1","a":[1.10,1E+2,-0],"s":"<a> & \u00e9 é"}`
	const spaced = `{ "z": 1234567824702058497,` + "\n" + `"id": "u1", "a": [1.10, 1E+2, -0], "s": "<a> & \u00e9 é" }`
	for _, test := range []documentCase{
		{name: "lines", text: ada + "\r\n\n" + `{"id":"u2"}`, want: []string{"u1 " + ada, `u2 {"id":"u2"}`}},
		{name: "array", text: "[" + spaced + `, {"id":"u2"}]`, want: []string{"u1 " + ada, `u2 {"id":"u2"}`}},
		{name: "objects on several lines", text: spaced + "\n" + `{"id":"u2"}`, want: []string{"u1 " + ada, `u2 {"id":"u2"}`}},
		{name: "numbers as keys", text: `[{"id":1234567824702058497},{"id":1.10}]`, want: []string{"1234567824702058497 {", "1.10 {"}},
		{name: "escapes in a key", text: `{"id":"\u00e9\/"}`, want: []string{`é/ {"id":"\u00e9\/"}`}},
		{name: "pointer", field: "/_id/$oid", text: `{"_id":{"$oid":"5f"}}`, want: []string{`5f {"_id":{"$oid":"5f"}}`}},
		{name: "name with a slash", field: "a/b~", text: `{"a/b~":"x"}`, want: []string{`x {"a/b~":"x"}`}},
		{name: "invalid pointer", field: "/a~", text: `{"a~":"x"}`, want: []string{`fatal: --key-field: the JSON Pointer "/a~" has`}},

		{name: "like an export", field: "key", text: `{"key":"a","value":"1","version":7,"ttl":"1h","content_type":"a/b"}`,
			want: []string{`a {"key":"a","value":"1","version":7,"ttl":"1h","content_type":"a/b"}`}},
		{name: "like its end", field: "count", text: `{"end":true,"count":2}`, want: []string{`2 {"end":true,"count":2}`}},
		{name: "like Consul", field: "key", text: `[{"key":"a","flags":0,"value":"MQ=="}]`,
			want: []string{`a {"key":"a","flags":0,"value":"MQ=="}`}},
		{name: "like etcd", text: `{"header":{},"kvs":[],"id":1}`, want: []string{`1 {"header":{},"kvs":[],"id":1}`}},
		{name: "like Redis", text: `{"id":1,"type":"zset","db":3}`, want: []string{`1 {"id":1,"type":"zset","db":3}`}},

		{name: "no key", text: `{"ID":1,"n":2}`, want: []string{`line 1: the key field "/id" is missing: the document has "ID", "n"`}},
		{name: "unfit keys", text: "[{\"id\":null},\n{\"id\":\"\"},\n{\"id\":true},\n{\"id\":[1]},\n{\"id\":\"\\ud800\"}]", want: []string{
			`line 1: the key field "/id" must be a string or a number, but is null`,
			`line 2: the key field "/id" is empty`,
			`line 3: the key field "/id" must be a string or a number, but is true`,
			`line 4: the key field "/id" must be a string or a number, but is [1]`,
			`line 5: the key field "/id" contains half of a surrogate pair`,
		}},
		{name: "wrapped key", text: `{"id":{"$oid":"5f"}}`, want: []string{
			`line 1: the key field "/id" must be a string or a number, but is {"$oid":"5f"}: ` +
				`to use its member, give --key-field '/id/$oid'`,
		}},
		{name: "key field twice", text: `{"id":1,"id":2}`, want: []string{`line 1: the key field "/id" occurs twice`}},
		{name: "repeated key", text: "{\"id\":1}\n{\"id\":\"1\"}", want: []string{`1 {"id":1}`, `line 2: the key "1" is also in line 1`}},
		{name: "no object", field: "/0", text: `[[1]]`, want: []string{`line 1: a document must be a JSON object, but this is "[1]"`}},
		{name: "too deep", text: `{"id":1,"a":` + strings.Repeat("[", 128) + strings.Repeat("]", 128) + "}",
			want: []string{"line 1: the document has more than 128 levels"}},
		{name: "too large", text: `{"id":1,"a":"` + strings.Repeat("x", 1<<20) + `"}`, want: []string{`line 1: the value of "1" is`}},
		{name: "malformed lines", text: strings.Join([]string{
			`{"id":1,"n":NaN}`, `{"id":2,"n":-Infinity}`, `{"id":3,}`, `{"id":4}`, `{"id":5`,
		}, "\n"), want: []string{
			`line 1: the JSON is malformed at "NaN}"`, `line 2: the JSON is malformed at "Infinity}"`, `line 3: the JSON is malformed`,
			`4 {"id":4}`, "line 5: the JSON is cut off",
		}},
		{name: "malformed array", text: "[{\"id\":1},\n{\"id\":2,\n\"n\":NaN}]",
			want: []string{`1 {"id":1}`, `fatal: line 3: the JSON is malformed at "NaN}]"`}},
		{name: "two arrays", text: "[]\n[{\"id\":1}]", want: []string{"fatal: line 2: something follows the end of the JSON"}},
	} {
		t.Run(test.name, test.run)
	}
}

func TestTableDocuments(t *testing.T) {
	const one = `1 {"id":"1","n":"a"}`
	for _, test := range []documentCase{
		{name: "strings", text: "zip;id;price;note\n01067;1234567824702058497;2,50;\"<\"\"a\"\">\n\"\n;7;1.10;null\n", want: []string{
			`1234567824702058497 {"zip":"01067","id":"1234567824702058497","price":"2,50","note":"<\"a\">\n"}`,
			`7 {"id":"7","price":"1.10","note":"null"}`,
		}},
		{name: "names of other imports", text: "id,key,value,ttl,content_type\n1,k,'+49,never,x\n",
			want: []string{`1 {"id":"1","key":"k","value":"'+49","ttl":"never","content_type":"x"}`}},
		{name: "pointer and letter case", field: "/id", text: "ID\tSize in \"\n1\t2\n", want: []string{`1 {"ID":"1","Size in \"":"2"}`}},
		{name: "one column", text: "id\n1\n", want: []string{`1 {"id":"1"}`}},
		{name: "title and empty columns", text: "Users,,\n,,\nid,n,\n1,a,\n", want: []string{one}, notes: "line 1: not imported: above"},
		{name: "Markdown", text: "| id | n |\n|----|---|\n| 1  | a |\n", want: []string{one}, notes: "the rule below the header"},
		{name: "repeated header", text: "id,n\n1,a\nid,n\n", want: []string{one}, notes: "line 3: not imported: the header is repeated"},
		{name: "space in a key", text: "id,n\n1 ,a\n", want: []string{`1  {"id":"1 ","n":"a"}`}, notes: "line 2: the key begins or ends"},
		{name: "other order", text: "id,n\n1,a\nn,id\n", want: []string{one, "fatal: line 3: this looks like the header of another table"}},
		{name: "other columns", text: "id,n\n1,a\nid,m\n", want: []string{one, "fatal: line 3: this looks like the header"}},
		{name: "key like its column", text: "id,n\nid,m\n", asData: true, want: []string{`id {"id":"id","n":"m"}`}},
		{name: "row of sums", text: "id,n\n1,a\nTotal:,7\n", want: []string{one, `line 3: the key "Total:" looks like a row of sums`}},
		{name: "key like a row of sums", text: "id\nTotal\n", asData: true, want: []string{`Total {"id":"Total"}`}},
		{name: "row above the header", text: "2,b\nid,n\n1,a\n", want: []string{"line 1: this looks like a row", one}},
		{name: "bad rows", text: "id,n,m\n,a,b\n2,a\n3,a,b,\n4,,\n4,a,b\n", want: []string{
			`line 2: the key column "id" is empty`, "line 3: the row has only 2 of 3 cells", "line 4: the row has 4 cells",
			`4 {"id":"4"}`, `line 6: the key "4" is also in line 5`,
		}},
		{name: "column without a name", text: ",id\n0,1\n", want: []string{`line 2: "0" is in column 1, which has no name`}},
		{name: "name twice", text: "id,n,n\n1,a,b\n", want: []string{`fatal: line 1: the columns 2 and 3 are both called "n"`}},
		{name: "no key column", text: "sku,n\n1,a\n",
			want: []string{"fatal: this is no JSON, and as CSV it lacks a first line that names the column id"}},
		{name: "report", field: "key", text: "key,/n\na,1\n", want: []string{`fatal: line 1: this looks like the output of "ringkv list`}},
	} {
		t.Run(test.name, test.run)
	}
}

// Files of keys and values are checked for duplicates only among their first 200,000 keys.
func TestRepeatedDocumentIsFoundInALongFile(t *testing.T) {
	const rows = 200_002
	var text strings.Builder
	text.WriteString("id\n")
	for i := range rows {
		fmt.Fprintln(&text, min(i, rows-2))
	}
	r := importfile.New(strings.NewReader(text.String()), "")
	r.KeyField = "id"
	var bad []int
	for row, err := range r.Rows() {
		if err != nil || row.Err != nil {
			bad = append(bad, row.Line)
		}
	}
	if !slices.Equal(bad, []int{rows + 1}) {
		t.Errorf("bad lines %v", bad)
	}
}

// FuzzDocuments shows that every row that is accepted has a key, and a value that indexes can read.
func FuzzDocuments(f *testing.F) {
	for _, seed := range []string{"id,n\n1,\"a\"\"\"\n", "n;id;\n\x01\n", `{"id":1.0}`, `[{"id":{"a":1}},{"id":"\ud800"}]`, "{\n\"id\":N"} {
		f.Add(seed, "id")
	}
	f.Fuzz(func(t *testing.T, text, field string) {
		r := importfile.New(strings.NewReader(text), "")
		r.KeyField = cmp.Or(field, "id")
		for row, err := range r.Rows() {
			if err == nil && row.Err == nil && (row.Item.Key == "" || jsondoc.Check(row.Item.Value) != nil) {
				t.Fatalf("invalid item %+v", row.Item)
			}
		}
	})
}
