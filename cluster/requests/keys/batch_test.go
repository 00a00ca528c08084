package keys

import (
	"context"
	"encoding/hex"
	"errors"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/network/transport"
	"github.com/ringkv/ringkv/cluster/replication/executor"
	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/router"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// sentBatch returns a prompt batch whose put and get are in a message to node 2.
func sentBatch() (*Batches, *batch, *message) {
	bs := NewBatches(NewStore(Config{Router: router.New(func() ring.NodeID { return 1 })}))
	w := Write{Key: []byte("k"), Value: []byte("v")}
	b := bs.newBatch(Batch{Ops: []BatchOp{{Write: w}, {Get: true, Write: w}}, ValueBytes: 9, TotalBytes: 300, Prompt: true})
	return bs, b, &message{to: 2, ops: []int{0, 1}}
}

// A forwarded write leaves its batch, and so is sent again, only if it certainly had no effect. A get always does.
func TestForwardedWriteIsRepeatedOnlyWithoutEffect(t *testing.T) {
	statusOf := func(err error) error {
		status, body := router.EncodeError(err)
		return &transport.StatusError{Status: status, Body: body}
	}
	answerWith := func(err error) []byte {
		return (&batch{Batch: Batch{Ops: []BatchOp{{Err: err}}}, ended: []int{0}}).encodeAnswer(0)
	}
	for name, c := range map[string]struct {
		accepted bool
		answer   []byte
		err      error
		want     error
	}{
		"not sent":                       {err: transport.ErrUnreachable, want: ErrDeferred},
		"a build without batches":        {err: statusOf(router.ErrMalformed), want: ErrDeferred},
		"not the leader":                 {answer: answerWith(&replica.NotLeaderError{}), want: ErrDeferred},
		"connection lost":                {err: transport.ErrConnLost, want: router.ErrUnknownOutcome},
		"no answer in time":              {err: context.DeadlineExceeded, want: router.ErrUnknownOutcome},
		"leadership lost":                {answer: answerWith(replica.ErrOutcomeUnknown), want: router.ErrUnknownOutcome},
		"result is missing":              {answer: []byte{0}, want: router.ErrUnknownOutcome},
		"answer is cut":                  {answer: []byte{0, 0}, want: router.ErrUnknownOutcome},
		"call for the rest is not sent":  {accepted: true, err: transport.ErrUnreachable, want: router.ErrUnknownOutcome},
		"call for the rest is malformed": {accepted: true, err: statusOf(router.ErrMalformed), want: router.ErrUnknownOutcome},
	} {
		_, b, m := sentBatch()
		m.accepted = c.accepted
		b.answered(t.Context(), m, c.answer, c.err)
		if b.open != 0 || !errors.Is(b.Ops[0].Err, c.want) || !errors.Is(b.Ops[1].Err, ErrDeferred) {
			t.Errorf("%s: put %v, want %v; get %v", name, b.Ops[0].Err, c.want, b.Ops[1].Err)
		}
	}
}

// silent confirms no read. It passes them to its function.
type silent struct {
	Executor
	asked func([]executor.GroupRead)
}

func (s silent) ConfirmReads(reads []executor.GroupRead, _ func(*executor.GroupRead)) { s.asked(reads) }

// The confirmations of a batch that has given up must not fill the node's queue of reads.
func TestBatchAbandonsItsConfirmations(t *testing.T) {
	bs, b, m := sentBatch()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var read *executor.GroupRead
	bs.store.cfg.Executor = silent{asked: func(reads []executor.GroupRead) {
		if read = &reads[0]; read.Abandoned.Load() {
			t.Error("abandoned from the start")
		}
		cancel()
	}}
	m.ops = []int{1}
	if _, err := bs.serve(ctx, 2, 0, b.encodeMessage(m)[2:]); err != nil || !read.Abandoned.Load() {
		t.Errorf("not abandoned; %v", err)
	}
}

func TestUnknownTicket(t *testing.T) {
	bs, _, _ := sentBatch()
	if _, err := bs.serveRest(t.Context(), 2, 0, []byte{7}); !errors.Is(err, replica.ErrOutcomeUnknown) {
		t.Error(err)
	}
}

func TestBatchEncodingsStayTheSame(t *testing.T) {
	_, b, m := sentBatch()
	b.lockWait, b.Ops[1].Item.Partition = time.Second, 7
	cmd := b.Ops[0].command()
	want := "0000e80709ac0202" + "0000" + hex.EncodeToString(append([]byte{byte(len(cmd))}, cmd...)) + "0701016b"
	if got := hex.EncodeToString(b.encodeMessage(m)); got != want {
		t.Errorf("message %s, want %s", got, want)
	}
	b.Ops[0].Status, b.Ops[0].Item.Version, b.Ops[1].Item.Value, b.ended = command.StatusCreated, 5, []byte("v"), []int{1, 0}
	if got, want := hex.EncodeToString(b.encodeAnswer(3)), "03"+"01000700000700000176"+"00000401010500"; got != want {
		t.Errorf("answer %s, want %s", got, want)
	}
}

// FuzzBatchMessages: no message or answer causes a panic, or ends an operation twice.
func FuzzBatchMessages(f *testing.F) {
	_, b, m := sentBatch()
	b.ended = []int{0, 1}
	f.Add(b.encodeMessage(m)[2:])
	f.Add(b.encodeAnswer(0))
	f.Fuzz(func(t *testing.T, body []byte) {
		_, _, _ = decodeMessage(body)
		_, b, m := sentBatch()
		_, _ = b.takeResults(nil, m, body)
		if b.open < 0 || len(b.ended) == 2 && b.ended[0] == b.ended[1] {
			t.Errorf("%x ends %v", body, b.ended)
		}
	})
}
