package server

import (
	"bytes"
	"testing"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/storage/command"
)

func TestEveryConditionHasAText(t *testing.T) {
	for n := range 256 {
		if traits := command.Test(n).Traits(); traits.Known() && traits.Space != command.RangeSpace {
			contentText(&api.TxnFailure{}, &command.TxnCondition{Test: command.Test(n)}) // it panics without a case
		}
		c := api.TxnCondition{Test: api.TxnTest(n), Key: []byte("k"), Value: []byte("1"), Min: new(int64(1)), Range: &api.TxnRange{}}
		hasJSON := bytes.ContainsRune(c.AppendJSON(nil), ',')
		if converts := tests[c.Test].Traits().Known() || fieldTests[c.Test].Traits().Known(); converts != hasJSON {
			t.Errorf("kind %d of the API has a JSON form: %t, and a command: %t", n, hasJSON, converts)
		}
	}
}
