package api_test

import (
	"errors"
	"runtime"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
)

// A transaction over a limit is refused before its text is copied, wherever the long text is.
func TestOversizedTxnIsNotCopied(t *testing.T) {
	const size, maxValue = 2 << 20, 16 << 10
	fill := func(s string) string { return strings.Repeat(s, size/len(s)) }
	put := func(member string) string { return `{"then":[{"op":"put","key":"k",` + member + `}]}` }
	for name, c := range map[string]struct {
		body  string
		limit bool // else it is invalid
	}{
		"json string":   {put(`"json":"` + fill(`abc\n`) + `"`), true},
		"json array":    {put(`"json":[` + fill(`1234, `) + `1]`), true},
		"json brackets": {put(`"json":` + fill(`[`)), true},
		"escaped value": {put(`"value":"` + fill(`abc\n`) + `"`), true},
		"base64 value":  {put(`"value_b64":"` + fill(`AAAA`) + `"`), true},
		"media type":    {put(`"content_type":"` + fill(`abc\/`) + `"`), true},
		"key":           {`{"then":[{"op":"get","key":"` + fill(`abc\n`) + `"}]}`, true},
		"ttl":           {put(`"ttl":"` + fill(`x`) + `"`), false},
		"member name":   {put(`"` + fill(`x`) + `":1`), false},
		"op":            {`{"then":[{"op":"` + fill(`abc\n`) + `"}]}`, false},
		"protocol":      {`{"protocol":"` + fill(`abc\n`) + `"}`, false},
	} {
		bytes, err := decodeCost([]byte(c.body), maxValue)
		if _, limit := errors.AsType[*api.LimitError](err); err == nil || limit != c.limit || bytes > size/8 {
			t.Errorf("%s: %d bytes allocated for %d: %.200v", name, bytes, len(c.body), err)
		}
	}
}

// Values that are within their own limit are copied only up to the limit of the transaction.
func TestValuesBeyondTheTotalAreNotCopied(t *testing.T) {
	op := `{"op":"put","key":"k","value":"\n` + strings.Repeat("v", 1<<20-2) + `"}`
	bytes, err := decodeCost([]byte(`{"then":[`+strings.Repeat(op+",", 11)+op+`]}`), 0)
	if e, ok := errors.AsType[*api.LimitError](err); !ok || e.Actual != 12<<20 || bytes > api.MaxTxnBytes+1<<20 {
		t.Errorf("%d bytes allocated: %v", bytes, err)
	}
}

// Some encoders escape the padding of base64. It does not count for the limit either.
func TestEscapedPaddingAtTheLimit(t *testing.T) {
	txn, err := api.DecodeTxn([]byte(`{"then":[{"op":"put","key":"k","value_b64":"YWJjZA\u003d\u003D"}]}`), 4)
	if err != nil || string(txn.Then[0].Value) != "abcd" {
		t.Errorf("%+v, %v", txn, err)
	}
}

// decodeCost returns how many bytes DecodeTxn allocates, and its error.
func decodeCost(body []byte, maxValue int64) (uint64, error) {
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	_, err := api.DecodeTxn(body, maxValue)
	runtime.ReadMemStats(&after)
	return after.TotalAlloc - before.TotalAlloc, err
}
