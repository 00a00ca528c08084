package lockqueue

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/cockroachdb/datadriven"

	"github.com/ringkv/ringkv/storage/command"
)

// lockTable is a simple lock table.
type lockTable struct {
	txns  []*command.InDoubtTxn
	locks map[command.TxnID][]Lock
}

func newLockTable() *lockTable { return &lockTable{locks: make(map[command.TxnID][]Lock)} }

func (h *lockTable) hold(r *Request) {
	h.free(r.Txn)
	h.txns = append(h.txns, &command.InDoubtTxn{ID: r.Txn, Attempt: r.Attempt, StartTS: r.Age, Ordered: r.Ordered})
	h.locks[r.Txn] = r.Locks
}

func (h *lockTable) free(t command.TxnID) {
	h.txns = slices.DeleteFunc(h.txns, func(o *command.InDoubtTxn) bool { return o.ID == t })
	delete(h.locks, t)
}

func (h *lockTable) Holders(space command.LockSpace, key []byte, exclusive bool, visit func(*command.InDoubtTxn) bool) {
	for _, o := range h.txns {
		for _, l := range h.locks[o.ID] {
			if conflict(l, Lock{Space: space, Key: key, Exclusive: exclusive}) && !visit(o) {
				return
			}
		}
	}
}

func (h *lockTable) SpanHolders(span command.Span, exclusive bool) []*command.InDoubtTxn {
	return h.blocking(Lock{Space: command.RangeSpace, Key: span.Start, End: span.End, Exclusive: exclusive})
}

func (h *lockTable) blocking(want Lock) []*command.InDoubtTxn {
	return slices.DeleteFunc(slices.Clone(h.txns), func(o *command.InDoubtTxn) bool {
		return !slices.ContainsFunc(h.locks[o.ID], func(l Lock) bool { return conflict(l, want) })
	})
}

func (h *lockTable) RangeAttempt(t command.TxnID) command.Attempt {
	if i := slices.IndexFunc(h.txns, func(o *command.InDoubtTxn) bool { return o.ID == t }); i >= 0 {
		return h.txns[i].Attempt
	}
	return 0
}

// conflict compares two locks key by key. The bounds of ranges are letters.
func conflict(a, b Lock) bool {
	names := func(l Lock) (all []lockName) {
		if l.Space != command.RangeSpace {
			return []lockName{{l.Space, string(l.Key)}}
		}
		for c := l.Key[0]; c < l.End[0]; c++ {
			all = append(all, lockName{command.ItemSpace, string(c)})
		}
		return all
	}
	others := names(b)
	return (a.Exclusive || b.Exclusive) && slices.ContainsFunc(names(a), func(n lockName) bool { return slices.Contains(others, n) })
}

// script is a queue, its holders and requests by name.
type script struct {
	queue     *Queue
	lockTable *lockTable
	reqs      map[string]*Request
}

// TestRules runs testdata/rules.txt. Each case starts with an empty queue. The commands are:
//
//	limits requests=N bytes=N     start again with these limits
//	prepare T1 [a=N] [age=N] [ordered] [until=N] [bytes=N] x s:y t!:z   exclusive on x, shared on y, idempotency key z
//	… a..c s:a..c                 the same on the range from a to before c
//	plain p1 … / read r1 …        the same for the other kinds
//	hold T1 … [unexpected] / free T1   add a holder, or remove it
//	committing T1 / committed T1  CommitProposed, CommitDone
//	apply T1 / drop T1            a granted prepare becomes a holder, or is lost
//	aside p1 T1                   the request steps aside if it waits for T1
//	withdraw T1 a=N, expire N, clear, recheck, prepareof T1, blocking, idle
func TestRules(t *testing.T) {
	datadriven.RunTest(t, "testdata/rules.txt", func(t *testing.T, d *datadriven.TestData) string {
		s := script{queue: New(Limits{}), lockTable: newLockTable(), reqs: make(map[string]*Request)}
		var out strings.Builder
		for text := range strings.Lines(d.Input) {
			f := strings.Fields(text)
			if len(f) == 0 {
				continue
			}
			if res := s.run(t, f); res != "" {
				fmt.Fprintf(&out, "%s: %s\n", strings.Join(f, " "), res)
			}
		}
		return out.String()
	})
}

func (s *script) run(t *testing.T, f []string) string {
	switch f[0] {
	case "limits":
		r := parse(t, f)
		s.queue = New(Limits{Requests: int(r.Attempt), Bytes: r.Bytes})
		return ""
	case "prepare", "plain", "read":
		return s.submitted(parse(t, f))
	case "hold":
		s.lockTable.hold(parse(t, f))
		if slices.Contains(f, "unexpected") {
			s.queue.UnexpectedHolder()
		}
		return ""
	case "free":
		s.lockTable.free(id(t, f[1]))
		return s.recheck()
	}
	return s.more(t, f)
}

func (s *script) more(t *testing.T, f []string) string {
	switch f[0] {
	case "apply":
		s.lockTable.hold(s.reqs[f[1]])
		s.queue.Release(s.reqs[f[1]])
		return s.recheck()
	case "committing":
		s.queue.CommitProposed(id(t, f[1]))
		return s.recheck()
	case "committed":
		s.queue.CommitDone(id(t, f[1]))
		return ""
	case "aside":
		stuck := func(o *command.InDoubtTxn) bool { return o.ID == id(t, f[2]) }
		return fmt.Sprintf("%t; %s", s.queue.StepAside(s.reqs[f[1]], s.lockTable, stuck), s.recheck())
	case "drop":
		s.queue.Release(s.reqs[f[1]])
		return s.recheck()
	case "withdraw":
		return show(s.queue.Withdraw(id(t, f[1]), parse(t, f).Attempt, nil)) + s.recheck()
	case "expire":
		return show(s.queue.Expire(time.Duration(number(t, f[1])), nil)) + s.recheck()
	case "recheck":
		return s.recheck()
	case "clear":
		var names []string
		for _, r := range s.queue.Clear(nil) {
			names = append(names, fmt.Sprint(r.Owner))
		}
		return fmt.Sprintf("%v idle=%v", names, s.queue.Idle())
	case "prepareof":
		if r := s.queue.PrepareOf(id(t, f[1])); r != nil {
			return fmt.Sprintf("%v attempt %d", r.Owner, r.Attempt)
		}
		return "none"
	case "blocking":
		var ids []string
		s.queue.BlockingTxns(s.lockTable, func(o *command.InDoubtTxn) { ids = append(ids, o.ID.String()) })
		return strings.Join(ids, " ")
	case "idle":
		return fmt.Sprintf("%v, %d wait, %d names", s.queue.Idle(), s.queue.Waiting(), len(s.queue.queues))
	}
	t.Fatalf("unknown command %q", f[0])
	return ""
}

func (s *script) submitted(r *Request) string {
	v := s.queue.Submit(r, s.lockTable)
	if v == Grant || v == Wait {
		s.reqs[fmt.Sprint(r.Owner)] = r
	}
	out := verdicts[v]
	if r.HeldAttempt != 0 && v == Wait {
		out += fmt.Sprintf(", holds attempt %d", r.HeldAttempt)
	}
	return out
}

func (s *script) recheck() string { return show(s.queue.Recheck(s.lockTable, nil)) }

var verdicts = map[Verdict]string{Grant: "grant", Wait: "wait", Deny: "deny", ProposeRefused: "refused"}

func show(ds []Decision) string {
	var out strings.Builder
	for _, d := range ds {
		fmt.Fprintf(&out, "%s %v; ", verdicts[d.Verdict], d.Request.Owner)
	}
	return out.String()
}

func parse(t *testing.T, f []string) *Request {
	r := &Request{Owner: f[1], Attempt: 1}
	switch f[0] {
	case "plain":
		r.Kind = Plain
	case "read":
		r.Kind = Read
	default:
		r.Kind = Prepare
	}
	if strings.HasPrefix(f[1], "T") {
		r.Txn = id(t, f[1])
	}
	for _, word := range f[1:] {
		if k, v, ok := strings.Cut(word, "="); ok {
			option(r, k, number(t, v))
		} else if word == "ordered" {
			r.Ordered = true
		} else if word != f[1] && word != "unexpected" {
			r.Locks = append(r.Locks, lockOf(word))
		}
	}
	if r.Kind == Read {
		for i := range r.Locks {
			r.Locks[i].Exclusive = false
		}
	}
	r.Locks = Merge(r.Locks)
	return r
}

func option(r *Request, name string, n int) {
	switch name {
	case "a", "requests":
		r.Attempt = command.Attempt(n)
	case "age":
		r.Age = command.Millis(n)
	case "until":
		r.Deadline = time.Duration(n)
	case "bytes":
		r.Bytes = n
	}
}

func lockOf(word string) Lock {
	if start, end, ok := strings.Cut(word, ".."); ok {
		l := lockOf(start)
		l.Space, l.End = command.RangeSpace, []byte(end)
		return l
	}
	if key, ok := strings.CutPrefix(word, "s:"); ok {
		return Lock{Key: []byte(key)}
	}
	if key, ok := strings.CutPrefix(word, "t!:"); ok {
		return Lock{Space: 2, Key: []byte(key), Exclusive: true, NoWait: true}
	}
	return Lock{Key: []byte(word), Exclusive: true}
}

func id(t *testing.T, s string) command.TxnID {
	return command.TxnID{Node: 1, Incarnation: 1, Seq: uint64(number(t, strings.TrimPrefix(s, "T")))}
}

func number(t *testing.T, s string) int {
	n, err := strconv.Atoi(s)
	if err != nil {
		t.Fatal(err)
	}
	return n
}
