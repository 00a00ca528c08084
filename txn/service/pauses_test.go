package service_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
	"github.com/ringkv/ringkv/txn/service"
)

// onePause has paused the keys from {t}3 to before {t}6.
type onePause struct{ met bool }

func (*onePause) Any() bool { return true }

func (p *onePause) Wait(_ context.Context, _ time.Time, changes func(start, end []byte) bool) {
	p.met = changes([]byte("{t}3"), []byte("{t}6"))
}

func TestOnlyChangesWaitForPauses(t *testing.T) {
	put := func(key string) command.TxnOp { return command.TxnOp{Kind: command.OpPut, Key: []byte(key)} }
	then := func(ops ...command.TxnOp) txn.Request { return txn.Request{Then: ops} }
	synctest.Test(t, func(t *testing.T) {
		pause := &onePause{}
		s := newGroups(t).startWith(1, 1, service.Config{Pauses: pause})
		defer s.Close()
		for name, c := range map[string]struct {
			r    txn.Request
			want bool
		}{
			"first key":      {then(put("a"), put("{t}3")), true},
			"keys beside it": {then(put("{t}2"), put("{t}6")), false},
			"else":           {txn.Request{If: []command.TxnCondition{atMost("{t}", 9)}, Then: []command.TxnOp{put("a")}, Else: []command.TxnOp{put("{t}4")}}, true},
			"list":           {then(list("{t}", 1), put("a")), false},
			"wider range":    {then(deleteRange("{t}", 0)), true},
			"inner range":    {then(deleteRange("{t}4", 0)), true},
			"ranges beside":  {then(deleteRange("{t}2", 0), deleteRange("{t}6", 0)), false},
		} {
			pause.met = false
			if _, err := s.Transact(t.Context(), &c.r); err != nil || pause.met != c.want {
				t.Errorf("%s: waits %t, %v", name, pause.met, err)
			}
		}
	})
}
