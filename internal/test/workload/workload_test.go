package workload

import (
	"io"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/feature"
)

// stepped is a workload on one node in memory. Its lanes have ended, and the test takes the steps.
type stepped struct {
	*Workload
	node     *clienttest.Node
	failures string
}

func newStepped(t *testing.T, parts Parts, strict bool) *stepped {
	t.Helper()
	cluster := clienttest.New(1)
	t.Cleanup(cluster.Close)
	c, err := client.New(client.Config{Nodes: cluster.Addrs(), Direct: true, MaxAttempts: 1, ReadTimeout: longLimit})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = c.Close() })
	s := &stepped{node: cluster.Nodes[0]}
	s.Workload = Start(t.Context(), Config{
		Trace: &Trace{File: io.Discard, Report: func(line string) { s.failures += line }, Start: time.Now()},
		Parts: parts, Level: feature.Newest, Strict: strict, RealTime: true, Pause: 1000 * time.Hour,
		Connect: func(int, bool, *rand.Rand) *client.Client { return c },
		Await:   func(check func() error) error { return check() },
	})
	t.Cleanup(s.Close)
	s.Stop()
	s.reader.direct = true // as its client is
	return s
}

// answer makes the node answer all requests with err, or properly if that is nil.
func (s *stepped) answer(err error) {
	s.node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if err != nil {
			clienttest.WriteProblem(w, r, err)
		}
		return err != nil
	})
}

func (s *stepped) step(p Parts) {
	if p == Copies {
		(&copies{run: s.run}).burst(s.run.ctx, s.reader, []string{copyPrefix + "0", copyPrefix + "1"})
		return
	}
	s.parts[p].step(s.run.ctx, s.reader)
}

// want requires a failure with the text, or none if that is empty.
func (s *stepped) want(t *testing.T, text string) {
	t.Helper()
	if s.run.Failed() != (text != "") || !strings.Contains(s.failures, text) {
		t.Fatalf("the failures are %q, want %q", s.failures, text)
	}
}

const forbidden = "no request may fail"

func TestOnlyAStrictRunFailsForAFailedRequest(t *testing.T) {
	for name, p := range map[string]Parts{
		"registers": Registers, "lists": Lists, "bank": Bank, "old keys": OldKeys, "receipts": Receipts, "ranges": Ranges, "copies": Copies,
	} {
		t.Run(name, func(t *testing.T) {
			for strict, want := range map[bool]string{false: "", true: forbidden} {
				s := newStepped(t, Bank|OldKeys, strict) // the others need no keys
				s.step(p)
				s.want(t, "")
				s.answer(api.ErrUnavailable)
				s.step(p)
				s.want(t, want)
			}
		})
	}
}

func TestFalseConditionIsNoFailure(t *testing.T) {
	s := newStepped(t, Bank, true)
	for s.run.Counts()["requests: transfer, false condition"] == 0 && !s.run.Failed() {
		s.step(Bank)
	}
	s.want(t, "")
}

func TestStrictRunFailsForAnUnknownOutcome(t *testing.T) {
	s := newStepped(t, Receipts, true)
	s.answer(api.ErrUnknownOutcome)
	s.step(Receipts)
	s.want(t, forbidden)
}

func TestProgress(t *testing.T) {
	s := newStepped(t, Receipts|Registers, false)
	s.step(Receipts) // too early to count
	progress, more, all := s.Progress(Receipts|Bank, volley), s.Progress(Receipts, volley+1), s.Progress(All, 1)
	s.answer(api.ErrUnavailable)
	s.step(Receipts)
	if progress() == nil {
		t.Error("earlier or failed requests count as progress")
	}
	s.answer(nil)
	s.step(Receipts)
	if err := progress(); err != nil {
		t.Errorf("after a volley, and without a bank: %v", err)
	}
	if more() == nil {
		t.Error("one success too few is enough")
	}
	for _, kind := range []string{"get", "put"} {
		s.parts[Registers].(*registers).record(&worker{}, &registerOp{kind: kind}, nil)
	}
	if all() == nil {
		t.Error("the registers make progress although only a Redis client has used them")
	}
}

func TestLastReadOfTheFencedKeysMustSucceed(t *testing.T) {
	s := newStepped(t, Locks, false)
	s.node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
		if r.URL.Path == api.PathTxn {
			clienttest.WriteProblem(w, r, api.ErrUnavailable)
		}
		return r.URL.Path == api.PathTxn
	})
	s.ReadAll(true, s.reader.Client)
	s.want(t, "cannot be read")
}

func TestStrictRunLetsACrowdBeRefusedOnlyForContention(t *testing.T) {
	for answer, want := range map[error]string{api.ErrConflict: "", api.ErrOverloaded: "", api.ErrUnavailable: forbidden, api.ErrUnknownOutcome: forbidden} {
		s := newStepped(t, Sale, true)
		s.answer(answer)
		sale := s.parts[Sale].(*sale)
		sale.add(t.Context(), s.reader, sale.draw(s.reader, cart{articles: 1}), nil)
		s.want(t, want)
	}
}
