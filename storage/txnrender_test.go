package storage_test

import (
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/locktable"
)

func reasonName(r command.Reason) string {
	return [...]string{"", "conflict", "wrong-partition", "token-reused", "token-answered", "token-busy", "refused", "closed",
		"too-large", "disk-full"}[r]
}

func decisionName(d command.Decision) string {
	return [...]string{"undecided", "then", "else", "nothing", "abort"}[d]
}

func renderTxnResult(res command.Result) string {
	if res.Txn == nil {
		return renderResult(res)
	}
	return renderReply(res.Txn) + "\n"
}

func renderReply(r *command.TxnReply) string {
	kind := [...]string{"none", "yes", "no", "committed", "gone", "ack", "accepted", "promise", "nack", "superseded", "open",
		"alarm", "blocked", "absent"}[r.Kind]
	out := []string{kind}
	if r.Attempt != 0 {
		out = append(out, fmt.Sprintf("a=%d", r.Attempt))
	}
	add := func(some bool, format string, args ...any) {
		if some {
			out = append(out, fmt.Sprintf(format, args...))
		}
	}
	add(r.Sealed, "sealed")
	add(r.Superseded, "superseded")
	add(r.Reason != 0, "%s", reasonName(r.Reason))
	add(r.Decision != 0, "%s", decisionName(r.Decision))
	add(r.Ballot != command.Ballot{} || r.Kind == command.ReplyAccepted || r.Kind == command.ReplyPromise, "ballot=%s",
		renderBallot(r.Ballot))
	add(r.Accepted != 0, "accepted=%s@%s", decisionName(r.Accepted), renderBallot(r.AcceptedAt))
	add(r.Response != nil, "answer=%.20s", r.Response)
	if r.Holder != nil {
		out = append(out, "holder="+renderOne(r.Holder))
	}
	if r.Vote != nil {
		out = append(out, renderVote(r.Vote)...)
	}
	for _, o := range r.InDoubt {
		out = append(out, "["+renderOne(o)+"]")
	}
	add(r.Alarm != "", "ALARM %s", r.Alarm)
	return strings.Join(out, " ")
}

func renderBallot(b command.Ballot) string { return fmt.Sprintf("%d.%d.%d", b.Round, b.Node, b.Nonce) }

func renderVote(v *command.Vote) (out []string) {
	for _, s := range v.If {
		out = append(out, fmt.Sprintf("if%d:%v@%d", s.Index, s.Holds, s.Version))
	}
	out = append(out, renderBranch("then", &v.Then)...)
	out = append(out, renderBranch("else", &v.Else)...)
	if v.HasElse {
		out = append(out, "+else")
	}
	if v.HasIdempotencyKey {
		out = append(out, "+token")
	}
	return out
}

func renderBranch(name string, b *command.BranchVote) (out []string) {
	for _, r := range b.Results {
		kind := [...]string{"?", "get", "put", "delete", "add", "touch", "stat", "list", "delete-range", "inspect",
			"append", "patch", "add-field"}[r.Kind]
		value := ""
		if r.Exists {
			value = fmt.Sprintf("=%.20s@%d", r.Value, r.Version)
		}
		if r.Kind.OnRange() {
			value = renderRangeResult(&r)
		}
		out = append(out, fmt.Sprintf("%s%d:%s %s%s", name, r.Index, kind, r.Key, value))
	}
	if f := b.Failed; f != nil {
		out = append(out, fmt.Sprintf("%s%d:FAILED %s %s@%d", name, f.Index, [...]string{"", "bound", "overflow",
			"not-a-number", "absent", "too-many", "exists", "not-json", "too-large", "replaces-array",
			"counter", "group-key", "protected-type", "no-journal"}[f.Failure], f.Key, f.Version))
	}
	return out
}

func renderOne(o *command.InDoubtTxn) string {
	s := fmt.Sprintf("%v a=%d %s home=%d in=%v", o.ID, o.Attempt, [...]string{"?", "1pc", "auto", "2pc", "3pc"}[o.Protocol],
		o.Primary, o.Participants)
	if o.StartTS != 0 {
		s += fmt.Sprintf(" age=%d", o.StartTS)
	}
	if o.Ordered {
		s += " ordered"
	}
	if o.HasIdempotencyKey {
		s += " token"
	}
	if o.Decision != command.Undecided {
		s += " unanswered " + decisionName(o.Decision)
	}
	return s
}

func renderOpen(open []*command.InDoubtTxn) string {
	var out strings.Builder
	for _, o := range open {
		fmt.Fprintln(&out, renderOne(o))
	}
	return out.String()
}

// lockNames returns the names other than keys that tests lock.
func lockNames() map[command.LockSpace][]string {
	var tokens []string
	for c := 'a'; c <= 'z'; c++ {
		var key [16]byte
		key[0] = byte(c)
		tokens = append(tokens, string(key[:]))
	}
	return map[command.LockSpace][]string{command.LeaseSpace: {"mutex", "m"}, command.IdempotencySpace: tokens}
}

// renderLocks finds the locks of a table by queries.
func renderLocks(l *locktable.Table) string {
	var out strings.Builder
	names := lockNames()
	for c := 'a'; c <= 'z'; c++ {
		names[command.ItemSpace] = append(names[command.ItemSpace], string(c))
	}
	names[command.ItemSpace] = append(names[command.ItemSpace], "num", "big")
	names[command.ItemSpace] = append(names[command.ItemSpace], rangeKeys()...)
	found := 0
	for _, space := range []command.LockSpace{command.ItemSpace, command.LeaseSpace, command.IdempotencySpace} {
		for _, name := range names[space] {
			line := renderLock(l, space, name)
			if line != "" {
				found++
			}
			out.WriteString(line)
		}
	}
	fmt.Fprintf(&out, "%d locked, X %q\n", l.Len(), l.ExclusiveKeys(nil, nil))
	if found != l.Len() && !l.HasRanges() {
		fmt.Fprintf(&out, "BUT %d found\n", found)
	}
	return out.String()
}

func renderLock(l *locktable.Table, space command.LockSpace, name string) string {
	mode := "S"
	if _, x := l.Holder(space, []byte(name), false, command.TxnID{}); x {
		mode = "X"
	}
	var ids []string
	l.Holders(space, []byte(name), true, func(o *command.InDoubtTxn) bool {
		ids = append(ids, o.ID.String())
		return true
	})
	slices.Sort(ids)
	ids = slices.Compact(ids) // a transaction may hold a key by name and in ranges
	if len(ids) == 0 {
		return ""
	}
	return fmt.Sprintf("%s %s %s by %s\n", [...]string{"item", "lock", "token"}[space], renderName(space, name), mode,
		strings.Join(ids, ", "))
}

func renderName(space command.LockSpace, name string) string {
	if space == command.ItemSpace {
		return strings.ReplaceAll(name, "\x00", `\0`)
	}
	return strings.TrimRight(name, "\x00")
}

func renderStatus(s command.TxnStatus) string {
	out := [...]string{"absent", "yes", "no", "committed", "gone"}[s.State]
	if s.Attempt == command.Sealed {
		out += " sealed"
	} else if s.Attempt != 0 {
		out += fmt.Sprintf(" a=%d", s.Attempt)
	}
	if s.Reason != 0 {
		out += " " + reasonName(s.Reason)
	}
	if s.Decision != command.Undecided {
		out += " " + decisionName(s.Decision)
	}
	if s.InDoubt != nil {
		out += " " + renderOne(s.InDoubt)
	}
	return out + "\n"
}
