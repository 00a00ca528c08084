package api_test

import (
	"encoding/json"
	"errors"
	"testing"

	"github.com/ringkv/ringkv/api"
)

const someFilters = `"on_misfits":"fail","timeout":"2s",` +
	`"where":[{"field":"/a","in":["x",null]},{"field":"/b","type":"number","start":1,"end":2.50},{"field":"/c","exists":false}]`

// FuzzTotals shows that the encoding of a request that was accepted is accepted too, and then stays the same.
func FuzzTotals(f *testing.F) {
	f.Add([]byte(`{"prefix_b64":"/w==","start":"a","end_b64":"/w==","group_by":[{"field":"/a"}],` + someFilters + `}`))
	f.Add([]byte(`{"start":1,"end":2,"index":"x","equal":[null],"of":[{"field":"/b","type":"decimal"}]}`))
	f.Fuzz(func(t *testing.T, body []byte) { checkEncodingIsStable(t, body, api.DecodeTotals) })
}

// FuzzList is FuzzTotals for listings.
func FuzzList(f *testing.F) {
	f.Add([]byte(`{"prefix":"a/","delimiter_b64":"/w==","reverse":true,"consistency":"snapshot","limit":5,"cursor":"c",` + someFilters + `}`))
	f.Fuzz(func(t *testing.T, body []byte) { checkEncodingIsStable(t, body, api.DecodeList) })
}

func checkEncodingIsStable[T any](t *testing.T, body []byte, decode func([]byte) (T, error)) {
	first, err := decode(body)
	if errors.Is(err, api.ErrInvalid) || errors.Is(err, api.ErrTooLarge) {
		return
	}
	encoded, encodeErr := json.Marshal(first)
	second, decodeErr := decode(encoded)
	again, _ := json.Marshal(second)
	if err := errors.Join(err, encodeErr, decodeErr); err != nil || string(again) != string(encoded) {
		t.Fatalf("%s becomes %s, and then %s: %v", body, encoded, again, err)
	}
}
