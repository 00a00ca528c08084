package hotkeys_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/load/hotkeys"
)

const window = 10 * time.Second

func TestTop(t *testing.T) {
	var l hotkeys.Log
	for i := range 100 {
		now := time.Duration(i) * 100 * time.Millisecond
		l.Add([]byte("hot"), now, time.Duration(i+1)*time.Millisecond)
		if i%2 == 0 {
			l.Add([]byte("warm"), now, 0)
		}
		l.Add(fmt.Appendf(nil, "cold%d", i), now, 0)
	}
	now := 9950 * time.Millisecond
	got := l.Top(now, window, 2, 10)
	if len(got) != 2 || string(got[0].Key) != "hot" || string(got[1].Key) != "warm" {
		t.Fatalf("keys %+v", got)
	}
	if got[0].PerSecond != 10 || got[0].WaitP99 != 99*time.Millisecond || got[1].PerSecond != 5 || got[1].WaitP99 != 0 {
		t.Errorf("figures %+v", got)
	}
	if got := l.Top(now, window, 1, 3); len(got) != 3 {
		t.Errorf("%d keys, want 3", len(got))
	}
	if got := l.Top(now+window, window, 1, 10); len(got) != 0 {
		t.Errorf("a window later: %+v", got)
	}
}

// TestManyEvents shows that the rate is right if the log keeps only a part of the window.
func TestManyEvents(t *testing.T) {
	var l hotkeys.Log
	now := time.Duration(0)
	for i := range 100_000 { // 20,000 a second
		now += 50 * time.Microsecond
		key := "hot"
		if i%4 != 0 {
			key = fmt.Sprint(i)
		}
		l.Add([]byte(key), now, 0)
	}
	got := l.Top(now, window, 10, 10)
	if len(got) != 1 || string(got[0].Key) != "hot" || got[0].PerSecond < 4900 || got[0].PerSecond > 5100 {
		t.Errorf("%+v, want 5,000 a second for hot", got)
	}
}

func TestConcurrentAdds(t *testing.T) {
	var l hotkeys.Log
	done := make(chan struct{})
	for range 4 {
		go func() {
			for range 1000 {
				l.Add([]byte("k"), time.Second, 0)
			}
			done <- struct{}{}
		}()
	}
	for range 4 {
		l.Top(time.Second, window, 1, 1)
		<-done
	}
	if got := l.Top(time.Second, window, 1, 1); len(got) != 1 || got[0].PerSecond != 400 {
		t.Errorf("%+v, want 4,000 events in 10 s", got)
	}
}
