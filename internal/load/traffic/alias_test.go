package traffic_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/load/traffic"
)

func TestAliasesAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := traffic.NewBoard()
		send := func(token string, aliases int) {
			for i := range aliases {
				r := traffic.Request{Board: b, Sender: traffic.Sender{Token: token, Alias: fmt.Sprint(i)}}
				r.Count()
			}
		}
		send("pool", 100)
		if got := b.Clients(1000); len(got) != 33 || got["pool"].Requests != 68 || got["pool (31)"].Requests != 1 {
			t.Errorf("one token with 100 aliases: %v", got)
		}
		for i := range 20 {
			send(fmt.Sprint("token", i), 32)
		}
		if got := b.Clients(1000); len(got) != 256+1+13 { // 7 of the 20 tokens have their aliases
			t.Errorf("21 tokens with 32 aliases or more have %d rows", len(got))
		}
		time.Sleep(10 * time.Second)
		send("token19", 1)
		if got := b.Clients(1000); len(got) != 1 || got["token19 (0)"].Requests == 0 {
			t.Errorf("after the other aliases have left the window: %v", got)
		}
	})
}
