//go:build unix

package watchdog

import (
	"encoding/json"
	"os"
	"os/exec"
	"testing"
	"testing/synctest"
	"time"
)

// unrenewedLock is valid for an hour, until the channel is closed.
type unrenewedLock chan struct{}

func (unrenewedLock) ValidUntil() (time.Time, <-chan struct{}) { return time.Now().Add(time.Hour), nil }
func (l unrenewedLock) Lost() <-chan struct{}                  { return l }

// superviseUnreported supervises a watchdog that has got its first order, and has not reported the command's group. fault runs then, and
// afterwards the watchdog ends. superviseUnreported returns the result and all orders.
func superviseUnreported(t *testing.T, fault func(unrenewedLock)) (result Result, orders []order) {
	t.Helper()
	ours, theirs, err := newLink()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = theirs.Close() }()
	self, _ := os.FindProcess(os.Getpid()) // gets the watchdog's SIGCONT
	synctest.Test(t, func(t *testing.T) {
		lock, reports := make(unrenewedLock), make(chan report)
		go func() {
			defer close(reports)
			reports <- report{Ready: true}
			synctest.Wait()
			fault(lock)
			synctest.Wait()
		}()
		r := &runner{lock: lock, job: &job{tty: -1}, watchdog: &exec.Cmd{Process: self}, link: ours}
		if result, err = r.supervise(reports); err != nil {
			t.Errorf("the command counts as not started: %v", err)
		}
	})
	_ = ours.Close()
	for d := json.NewDecoder(theirs); d.More(); {
		var o order
		if err := d.Decode(&o); err != nil {
			t.Fatal(err)
		}
		orders = append(orders, o)
	}
	return result, orders
}

// Each order continues the watchdog. Without one it would stay stopped, and the command would outlive its lock.
func TestWatchdogStoppedBeforeItsReport(t *testing.T) {
	_, orders := superviseUnreported(t, func(lock unrenewedLock) { close(lock) })
	if len(orders) != 2 || orders[1].Kill.left() > 0 {
		t.Errorf("orders %+v, want the first one and a deadline in the past", orders)
	}
}

func TestWatchdogKilledBeforeItsReport(t *testing.T) {
	if result, _ := superviseUnreported(t, func(unrenewedLock) {}); !result.Survivors {
		t.Errorf("%+v: the lock would be released while the command may run", result)
	}
}
