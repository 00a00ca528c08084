package worker_test

import (
	"math/rand/v2"
	"strings"
	"testing"
)

// A pass with large entries of several groups takes several log records. All of them are durable before the first answer.
func TestLargePassIsDurable(t *testing.T) {
	m := newTestNode(t)
	m.rng = rand.New(worstCase{})
	m.bootstrap()
	m.open()
	m.settle()
	value := strings.Repeat("v", 1<<20)
	before := m.log.Stats().Records
	first, second := m.ask(put(0, keyIn(0, "x"), value)), m.ask(put(1, keyIn(1, "y"), value))
	m.settle()
	first.want(t, nil)
	second.want(t, nil)
	if records := m.log.Stats().Records - before; records < 2 {
		t.Fatalf("%d records were written", records)
	}
	m.powerCut()
	m.open()
	m.settle()
	if x, y := m.get(0, keyIn(0, "x")), m.get(1, keyIn(1, "y")); x != value || y != value {
		t.Errorf("after a power loss the values have %d and %d bytes", len(x), len(y))
	}
}
