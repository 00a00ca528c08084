package service_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/txn"
)

// A transaction whose results exceed the node's memory is refused before it has any effect.
func TestResultsAreBounded(t *testing.T) {
	const valueBytes, keys = 10 << 10, 40
	g := newGroups(t)
	s := g.start(1, 1)
	defer s.Close()
	var gets []command.TxnOp
	for i := range keys {
		g.put(fmt.Sprint("k", i), strings.Repeat("x", valueBytes))
		gets = append(gets, get(fmt.Sprint("k", i)))
	}
	for _, ops := range [][]command.TxnOp{gets, append(gets[:keys:keys], put("written", "yes"))} {
		for _, room := range []int64{keys / 2 * valueBytes, 2 * keys * valueBytes} {
			ctx := budget.NewContext(t.Context(), budget.NewPool(room))
			o, err := s.Transact(ctx, &txn.Request{Then: ops})
			switch {
			case room < keys*valueBytes:
				if !errors.Is(err, txn.ErrTooLarge) || g.get("written") == "yes" {
					t.Errorf("%d operations without room: %v, and %q was written", len(ops), err, g.get("written"))
				}
			case err != nil || len(o.Results) != len(ops) || ctx.Claim.Bytes() < keys*valueBytes:
				t.Errorf("%d operations: %v, with %d bytes taken", len(ops), err, ctx.Claim.Bytes())
			}
		}
	}
}
