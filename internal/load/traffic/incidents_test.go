package traffic_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/internal/load/traffic"
)

func TestHangUpsAreBoundedAndForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := traffic.NewBoard()
		for i := range 100 {
			b.HungUp(&traffic.Sender{Token: fmt.Sprint("once-", i)})
			b.HungUp(&traffic.Sender{Token: "often"})
			time.Sleep(time.Second)
		}
		if got := b.HangUps(); len(got) != 16 || got[0] != (traffic.Incidents{Client: "often", Count: 100, Ago: time.Second}) {
			t.Errorf("got %v", got)
		}
		time.Sleep(traffic.HangUpMemory)
		if got := b.HangUps(); got != nil {
			t.Errorf("after a pause: %v", got)
		}
	})
}
