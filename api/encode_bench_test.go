package api_test

import (
	"encoding/json"
	"testing"

	"github.com/ringkv/ringkv/api"
)

// BenchmarkEncodeTxnResult compares AppendJSON with encoding/json on a struct of the same fields.
//
// On two cores of an AMD EPYC, they take 0.5 and 2.3 µs.
func BenchmarkEncodeTxnResult(b *testing.B) {
	type change struct {
		Key     string `json:"key"`
		Value   string `json:"value"`
		Version uint64 `json:"version"`
	}
	type result struct {
		Txn        string   `json:"txn"`
		Committed  bool     `json:"committed"`
		Branch     string   `json:"branch"`
		Results    []change `json:"results"`
		Protocol   string   `json:"protocol"`
		Partitions []int    `json:"partitions"`
		Attempts   int      `json:"attempts"`
	}
	r, err := api.DecodeTxnResult([]byte(usualAnswer))
	if err != nil {
		b.Fatal(err)
	}
	var same result
	if err := json.Unmarshal([]byte(usualAnswer), &same); err != nil {
		b.Fatal(err)
	}
	b.Run("append", func(b *testing.B) {
		b.ReportAllocs()
		var out []byte
		for b.Loop() {
			out = r.AppendJSON(out[:0])
		}
	})
	b.Run("json", func(b *testing.B) {
		b.ReportAllocs()
		for b.Loop() {
			if _, err := json.Marshal(&same); err != nil {
				b.Fatal(err)
			}
		}
	})
}
