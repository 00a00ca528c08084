package command_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// TestLevelsOfParts fixes the feature level of each condition and operation: an older build would skip the transaction, and its
// replicas would differ. A new condition or operation needs a line here.
func TestLevelsOfParts(t *testing.T) {
	tests := map[command.Test]feature.Level{
		command.TestVersion: 0, command.TestExists: 0, command.TestAbsent: 0, command.TestValue: 0, command.TestFencingToken: 0,
		command.TestVersionIn: 2, command.TestVersionNotIn: 2, command.TestCount: 7,
		command.TestBounds: 14, command.TestFieldEquals: 14, command.TestFieldExists: 14, command.TestFieldAbsent: 14,
		command.TestContentType: 18,
	}
	kinds := map[command.OpKind]feature.Level{
		command.OpGet: 0, command.OpPut: 0, command.OpDelete: 0, command.OpAdd: 0, command.OpTouch: 2, command.OpStat: 2,
		command.OpList: 7, command.OpDeleteRange: 7, command.OpInspect: 9, command.OpAppend: 14, command.OpPatch: 14, command.OpAddField: 14,
		command.OpGuardedPatch: 18,
	}
	for n := range 256 {
		p := command.Prepare{Protocol: command.Auto, Participants: []ring.PartitionID{1, 2}, If: []command.TxnCondition{{Test: command.Test(n), Key: []byte("k"), OneOf: []command.Version{1}, Range: &command.Range{}, Field: []byte("/a")}}}
		if want, known := tests[command.Test(n)]; known != decodes(&p) {
			t.Errorf("condition %d: the test knows it: %v, the decoder: %v", n, known, !known)
		} else if known && p.Level() != want {
			t.Errorf("condition %d has level %d, want %d", n, p.Level(), want)
		}
		if n >= 64 { // the two highest bits are flags
			continue
		}
		p = command.Prepare{Protocol: command.Auto, Participants: []ring.PartitionID{1, 2}, Then: []command.TxnOp{{Kind: command.OpKind(n), Key: []byte("k"), Range: &command.Range{}, Edit: &command.Edit{}}}}
		if want, known := kinds[command.OpKind(n)]; known != decodes(&p) {
			t.Errorf("operation %d: the test knows it: %v, the decoder: %v", n, known, !known)
		} else if known && p.Level() != want {
			t.Errorf("operation %d has level %d, want %d", n, p.Level(), want)
		}
	}
}

// decodes reports whether the decoder accepts a transaction with these parts.
func decodes(p *command.Prepare) bool {
	c := command.Command{Kind: command.KindPrepare, Txn: &command.Txn{
		ID: command.TxnID{Node: 1, Incarnation: 1, Seq: 1}, Attempt: 1, Primary: 1, Prepare: p,
	}}
	_, err := command.Decode(command.Append(nil, &c))
	return err == nil
}
