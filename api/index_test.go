package api_test

import (
	"encoding/json"
	"errors"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
)

func TestJSONOfIndexes(t *testing.T) {
	due := []api.IndexField{{Field: "/due", Type: "time"}, {Field: "/n"}}
	const fields = `"fields":[{"field":"/due","type":"time"},{"field":"/n"}]`
	for text, x := range map[string]api.Index{
		`{"name":"due","prefix":"orders/",` + fields + `}`: {Name: "due", Prefix: "orders/", Fields: due},
		`{"prefix":"",` + fields + `}`:                     {Fields: due},
		`{"prefix":"","all_keys":true,` + fields + `}`:     {AllKeys: true, Fields: due},
		`{"prefix_b64":"/wA=",` + fields + `}`:             {Prefix: "\xff\x00", Fields: due},
	} {
		if got, err := json.Marshal(x); string(got) != text || err != nil {
			t.Errorf("%+v became %s, %v; want %s", x, got, err, text)
		}
		if got, err := api.DecodeIndex([]byte(text)); !reflect.DeepEqual(got, x) || err != nil {
			t.Errorf("DecodeIndex(%s) = %+v, %v", text, got, err)
		}
		var got api.Index
		if err := json.Unmarshal([]byte(`{"newer":1,`+text[1:]), &got); !reflect.DeepEqual(got, x) || err != nil {
			t.Errorf("%s with an unknown member became %+v, %v", text, got, err)
		}
	}
}

func TestJSONOfTheStatusOfAnIndex(t *testing.T) {
	const ready = `{"prefix":"","fields":[],"bytes":0,"building":{},"misfits":0}`
	if got, err := json.Marshal(api.IndexStatus{}); string(got) != ready || err != nil {
		t.Errorf("%s, %v; want %s", got, err, ready)
	}
	x := api.Index{Name: "x", Prefix: "\xff", Fields: []api.IndexField{{Field: "/n", Type: "text"}}}
	want := api.IndexList{Indexes: []api.IndexStatus{{Index: x, Bytes: 7, Building: map[string]int{"n1": 40}, Misfits: 2}}}
	var got api.IndexList
	text, err := json.Marshal(want)
	if err = errors.Join(err, json.Unmarshal(text, &got)); !reflect.DeepEqual(got, want) || err != nil {
		t.Errorf("%s became %+v, %v", text, got, err)
	}
	for _, bad := range []string{`{"prefix":"a","prefix_b64":"YQ=="}`, `{"prefix_b64":"!"}`, `{"bytes":"7"}`} {
		if err := json.Unmarshal([]byte(bad), new(api.IndexStatus)); err == nil {
			t.Errorf("%s is accepted", bad)
		}
	}
}

// badIndexes and badQueries have the place that the error must name for each body.
var (
	badIndexes = map[string]string{
		``:                            "body",
		`[]`:                          "body",
		`{"fields":[]}`:               "/prefix",
		`{"prefix":"","fields":[]} x`: "body",
		`{"prefix":""}`:               "/fields",
		`{"prefix":"","prefix_b64":"","fields":[]}`:        "/prefix_b64",
		`{"prefix_b64":"!","fields":[]}`:                   "/prefix_b64",
		`{"prefix":null,"fields":[]}`:                      "/prefix",
		`{"prefix":"a","prefix":"b","fields":[]}`:          "/prefix",
		`{"prefix":"\ud800","fields":[]}`:                  "/prefix",
		`{"prefix":"","fields":[],"unique":true}`:          "/unique",
		`{"prefix":"","fields":["/n"]}`:                    "/fields/0",
		`{"prefix":"","fields":[{"type":"text"}]}`:         "/fields/0/field",
		`{"prefix":"","fields":[{"field":"/n","type":1}]}`: "/fields/0/type",
		`{"prefix":"","fields":[{"field":"/n","kind":1}]}`: "/fields/0/kind",
	}
	badQueries = map[string]string{
		`null`:                  "body",
		`{"equal":"s7"}`:        "/equal",
		`{"equal":null}`:        "/equal",
		`{"equal":[s7]}`:        "/equal/0",
		`{"start":1,"start":2}`: "/start",
		`{"end":}`:              "/end",
		`{"misfits":1}`:         "/misfits",
		`{"reverse":"true"}`:    "/reverse",
		`{"keys_only":null}`:    "/keys_only",
		`{"limit":0}`:           "/limit",
		`{"limit":1001}`:        "/limit",
		`{"cursor":7}`:          "/cursor",
		`{"timeout":"61s"}`:     "/timeout",
		`{"timeout":5}`:         "/timeout",
		`{"prefix":"a/"}`:       "/prefix",
		`{"equal":[` + strings.Repeat("1,", 99) + `1]}`: "/equal/64",
	}
)

func TestDecodersOfIndexesNameTheMistake(t *testing.T) {
	check := func(body, where string, err error) {
		t.Helper()
		if e, ok := errors.AsType[*api.InvalidError](err); !ok || e.Where != where {
			t.Errorf("%.60s: %v, want an error about %s", body, err, where)
		}
	}
	for body, where := range badIndexes {
		_, err := api.DecodeIndex([]byte(body))
		check(body, where, err)
	}
	for body, where := range badQueries {
		_, err := api.DecodeIndexQuery([]byte(body))
		check(body, where, err)
	}
	if _, err := api.DecodeIndex([]byte(`{"fields":[],"prefix":"` + strings.Repeat("a", 1025) + `"}`)); !errors.Is(err, api.ErrTooLarge) {
		t.Errorf("a long prefix: %v", err)
	}
}

// A null bound must reach the node's check, and no number may lose a digit on its way.
const fullQuery = `{"equal":["s7",null,9007199254740993.10],"start":null,"end":false,"misfits":true,"reverse":true,"keys_only":true,` +
	`"limit":50,"cursor":"c","timeout":"1.5s"}`

func TestJSONOfAQuery(t *testing.T) {
	raw := func(text string) json.RawMessage { return json.RawMessage(text) }
	for text, q := range map[string]api.IndexQuery{
		`{}`: {},
		fullQuery: {
			Equal: []json.RawMessage{raw(`"s7"`), raw("null"), raw("9007199254740993.10")}, Start: raw("null"), End: raw("false"),
			Misfits: true, Reverse: true, KeysOnly: true, Limit: 50, Cursor: "c", Timeout: 1500 * time.Millisecond,
		},
	} {
		if got, err := json.Marshal(q); string(got) != text || err != nil {
			t.Errorf("%s, %v; want %s", got, err, text)
		}
		if got, err := api.DecodeIndexQuery([]byte(text)); !reflect.DeepEqual(got, q) || err != nil {
			t.Errorf("DecodeIndexQuery(%s) = %+v, %v", text, got, err)
		}
	}
}

// FuzzIndex shows that DecodeIndex accepts only what encoding/json reads alike, and that an encoded definition decodes to itself.
func FuzzIndex(f *testing.F) {
	f.Add([]byte(`{"name":"x","prefix_b64":"/w==","fields":[{"field":"/\u00e4","type":"time"},{"field":""}]}`))
	for body := range badIndexes {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) { checkDecoder(t, body, api.DecodeIndex) })
}

// FuzzIndexQuery is FuzzIndex for queries.
func FuzzIndexQuery(f *testing.F) {
	f.Add([]byte(fullQuery))
	f.Add([]byte(`{"equal":[ {"a": ["<"]} , "\ud800"],"timeout":"1500us"}`))
	for body := range badQueries {
		f.Add([]byte(body))
	}
	f.Fuzz(func(t *testing.T, body []byte) {
		checkDecoder(t, body, func(body []byte) (api.IndexQuery, error) {
			q, err := api.DecodeIndexQuery(body)
			if q.Timeout < 0 || q.Timeout > api.MaxTimeout || q.Limit < 0 || q.Limit > api.MaxListLimit {
				t.Fatalf("%q has the timeout %v and the limit %d", body, q.Timeout, q.Limit)
			}
			q.Timeout = 0 // encoding/json does not read it
			return q, err
		})
	})
}

// checkDecoder compares values by their encodings, because white space and escapes in raw JSON make no difference.
func checkDecoder[T any](t *testing.T, body []byte, decode func([]byte) (T, error)) {
	v, err := decode(body)
	if err != nil {
		if !errors.Is(err, api.ErrInvalid) && !errors.Is(err, api.ErrTooLarge) {
			t.Fatal(err)
		}
		return
	}
	encode := func(v T, err error) string {
		text, encodeErr := json.Marshal(v)
		if err != nil || encodeErr != nil {
			t.Fatalf("%q: %v, %v", body, err, encodeErr)
		}
		return string(text)
	}
	var reference T
	err = json.Unmarshal(body, &reference)
	text := encode(v, nil)
	if standard, again := encode(reference, err), encode(decode([]byte(text))); standard != text || again != text {
		t.Fatalf("%q became %s, then %s, and with encoding/json %s", body, text, again, standard)
	}
}
