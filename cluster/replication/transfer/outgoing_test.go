package transfer

import (
	"bytes"
	"errors"
	"testing"

	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// A snapshot is of one view. What the sender cannot continue exactly, it refuses.
func TestOutgoingSnapshotContinuesExactly(t *testing.T) {
	e := filledEngine(t)
	tr := testTransfer(t)
	var want bytes.Buffer
	v := e.View()
	if err := snapshot.Write(v, testPartition, &want); err != nil {
		t.Fatal(err)
	}
	v.Close()
	c, other := tr.openSnapshot(testPartition, e.View()), tr.openSnapshot(testPartition, e.View())
	if c.id == other.id {
		t.Error("two views have one id")
	}
	var got []byte
	for step := 0; ; step++ {
		piece, err := c.read(t.Context(), int64(len(got)))
		if err != nil {
			t.Fatal(err)
		}
		if len(piece) == 0 {
			break
		}
		if step%3 == 0 { // the connection breaks in the middle of the piece
			piece = piece[:len(piece)/2]
		}
		got = append(got, piece...)
	}
	if !bytes.Equal(got, want.Bytes()) {
		t.Errorf("got %d bytes, not the %d of the snapshot", len(got), want.Len())
	}
	for _, from := range []int64{0, int64(len(got)) - pieceBytes, int64(len(got)) + 1} {
		if _, err := c.read(t.Context(), from); !errors.Is(err, errSnapshotGone) {
			t.Errorf("at offset %d: %v", from, err)
		}
	}
	tr.closeSnapshot(c)
	tr.closeSnapshot(other)
	if _, ok := tr.outgoing.Load(c.id); ok {
		t.Error("a closed snapshot is still offered")
	}
}

// The snapshot for a damaged replica stays open for minutes after its last piece. If it kept its memory, 64 repairs would fill the pool,
// and the node would refuse the listings of all other nodes.
func TestSentSnapshotHoldsNoMemory(t *testing.T) {
	e := filledEngine(t)
	tr := testTransfer(t)
	tr.cfg.Memory = budget.NewPool(128 << 20)
	s := tr.openSnapshot(testPartition, e.View())
	defer tr.closeSnapshot(s)
	for from := int64(0); ; {
		piece, err := s.read(t.Context(), from)
		if err != nil {
			t.Fatal(err)
		}
		if len(piece) == 0 {
			break
		}
		if used := tr.cfg.Memory.Used(); used != 2*pieceBytes {
			t.Fatalf("at offset %d the snapshot holds %d bytes, want %d", from, used, 2*pieceBytes)
		}
		from += int64(len(piece))
	}
	if used := tr.cfg.Memory.Used(); used != 0 {
		t.Errorf("after its last piece the snapshot holds %d bytes", used)
	}
}
