package api_test

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
)

const rangesJSON = `{"if":[{"prefix":"{room7}/","start":"{room7}/09","end":"{room7}/11","count":{"max":0}},` +
	`{"prefix_b64":"e2F9/w==","start_b64":"/g==","end_b64":"/w==","count":{"min":1000}}],` +
	`"then":[{"op":"list","prefix":"{jobs}/","limit":1,"keys_only":true},{"op":"delete","prefix":"{jobs}/","limit":1000}],` +
	`"else":[{"op":"list","prefix":"{jobs}/","start":""},{"op":"delete","prefix":"{jobs}/"}]}`

func TestDecodeRanges(t *testing.T) {
	jobs := []byte("{jobs}/")
	want := withDefaults(api.Txn{
		If: []api.TxnCondition{
			{Test: api.TestCount, Key: []byte("{room7}/"), Range: &api.TxnRange{Start: []byte("{room7}/09"), End: []byte("{room7}/11"), Max: new(0)}},
			{Test: api.TestCount, Key: []byte("{a}\xff"), Range: &api.TxnRange{Start: []byte{0xfe}, End: []byte{0xff}, Min: 1000}},
		},
		Then: []api.TxnOp{
			{Kind: api.OpList, Key: jobs, Range: &api.TxnRange{Limit: 1, KeysOnly: true}},
			{Kind: api.OpDelete, Key: jobs, Range: &api.TxnRange{Limit: 1000}},
		},
		Else: []api.TxnOp{{Kind: api.OpList, Key: jobs, Range: &api.TxnRange{}}, {Kind: api.OpDelete, Key: jobs, Range: &api.TxnRange{}}},
	})
	for _, text := range []string{rangesJSON, string(want.AppendJSON(nil))} {
		if got, err := api.DecodeTxn([]byte(text), 0); err != nil || !reflect.DeepEqual(*got, want) {
			t.Errorf("%s\nis %+v, %v", text, got, err)
		}
	}
}

func TestDecodeRefusesRanges(t *testing.T) {
	for _, c := range []struct{ item, where, detail string }{
		{`"prefix":"{a}"`, "/if/0/count", "is missing"},
		{`"count":{"max":0}`, "/if/0", "must have one of prefix and prefix_b64"},
		{`"prefix":"{a}","count":{}`, "/if/0/count", "must have min, max or both"},
		{`"prefix":"{a}","count":1`, "/if/0/count", "must be an object"},
		{`"prefix":"{a}","count":{"max":1001}`, "/if/0/count/max", "must be from 0 to 1000"},
		{`"prefix":"{a}","count":{"min":-1}`, "/if/0/count/min", "must be from 0 to 1000"},
		{`"prefix":"{a}","count":{"min":2,"max":1}`, "/if/0/count/min", "must not be above max"},
		{`"prefix":"{a}","count":{"max":1},"key":"k"`, "/if/0/key", "cannot be combined with prefix"},
		{`"prefix":"{a}","count":{"max":1},"exists":true`, "/if/0/exists", "does not apply to a range"},
		{`"key":"k","exists":true,"start":"a"`, "/if/0", "must have one of prefix"},
		{`"op":"list","key":"k"`, "/then/0", "must have one of prefix"},
		{`"op":"list","prefix":"{a}","prefix_b64":""`, "/then/0/prefix_b64", "is not allowed here"},
		{`"op":"list","prefix":"{a}","start":"","start_b64":""`, "/then/0/start_b64", "cannot be combined"},
		{`"op":"list","prefix":"{a}","end":"","end_b64":""`, "/then/0/end_b64", "cannot be combined"},
		{`"op":"list","prefix":"{a}","reverse":true`, "/then/0/reverse", "is unknown"},
		{`"op":"list","prefix":"{a}","limit":1001`, "/then/0/limit", "must be from 1 to 1000"},
		{`"op":"list","prefix":"{a}","value":""`, "/then/0/value", `does not apply to op "list"`},
		{`"op":"delete","prefix":"{a}","limit":0`, "/then/0/limit", "must be from 1 to 1000"},
		{`"op":"delete","prefix":"{a}","keys_only":true`, "/then/0/keys_only", `does not apply to op "delete"`},
		{`"op":"delete","prefix":"{a}","key_b64":"aw=="`, "/then/0/key_b64", "cannot be combined with prefix"},
		{`"op":"delete","key":"k","limit":1`, "/then/0", "must have one of prefix"},
		{`"op":"get","prefix":"{a}"`, "/then/0/prefix", `does not apply to op "get"`},
		{`"op":"put","key":"k","value":"","end":"l"`, "/then/0/end", `does not apply to op "put"`},
	} {
		body := `{"if":[{` + c.item + `}],"then":[]}`
		if strings.HasPrefix(c.where, "/then") {
			body = `{"then":[{` + c.item + `}]}`
		}
		_, err := api.DecodeTxn([]byte(body), 0)
		if e, ok := errors.AsType[*api.InvalidError](err); !ok || e.Where != c.where || !strings.Contains(e.Detail, c.detail) {
			t.Errorf("%s\ngot  %v\nwant %s %s", body, err, c.where, c.detail)
		}
	}
}

// TestRangeAnswers shows that results and failures are encoded to the text that they were decoded from.
func TestRangeAnswers(t *testing.T) {
	for text, into := range map[string]any{
		`[{"items":[{"key":"{a}1","value":"","version":7},{"key_b64":"/w==","version":8}]},{"items":[]},{"deleted":0}]`:  new([]api.TxnOpResult),
		`[{"in":"if","index":0,"prefix":"{a}","count":0},{"in":"else","index":1,"prefix_b64":"/w==","code":"too_many"}]`: new([]api.TxnFailure),
	} {
		if err := json.Unmarshal([]byte(text), into); err != nil {
			t.Fatal(err)
		}
		if again, err := json.Marshal(into); err != nil || string(again) != text {
			t.Errorf("%s\nbecame %s, %v", text, again, err)
		}
	}
}
