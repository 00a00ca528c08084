//go:build unix

package wholetest

import (
	"fmt"
	"os"
	"regexp"
	"runtime"
	"strings"
	"syscall"
	"time"
)

var (
	inBubble = regexp.MustCompile(`^goroutine \d+ \[.*synctest bubble`)
	durably  = regexp.MustCompile(`^goroutine \d+ \[.*\(durable\)`)
	onMutex  = regexp.MustCompile(`^goroutine \d+ \[sync\.(RW)?Mutex`)
)

const (
	// maxBusyPerTen is the CPU time, for each ten nodes, after which a run counts as spinning if its virtual time has not advanced.
	maxBusyPerTen = 2 * time.Minute
	// leastBusy is the CPU time between two looks that shows that some goroutine works. Then the stacks, which may be many, are not needed.
	leastBusy = 20 * time.Millisecond
)

// watchClock ends the process if virtual time stands still. It does so while a goroutine never waits, or waits for a mutex whose holder
// waits for time. The speed of the machine has no part in the verdict.
func watchClock(tr *trace, nodes int) (stop func()) {
	maxBusy := maxBusyPerTen * time.Duration(1+nodes/10)
	stopped := make(chan struct{})
	go func() {
		for last, since := int64(-1), cpuTime(); ; {
			before := cpuTime()
			select {
			case <-stopped:
				return
			case <-time.After(2 * time.Second):
			}
			if now := tr.Beats.Load(); now != last {
				last, since = now, cpuTime()
				continue
			}
			if now := cpuTime(); now-before > leastBusy && now-since <= maxBusy {
				continue
			}
			buf := make([]byte, 16<<20)
			all := string(buf[:runtime.Stack(buf, true)])
			if awake, stuck := keepingTime(all); stuck || cpuTime()-since > maxBusy {
				fmt.Fprint(tr.File, all)
				fmt.Printf("FAILURE: virtual time stands still because of these goroutines; the trace has all:\n%s", awake)
				os.Exit(1)
			}
		}
	}()
	return func() { close(stopped) }
}

// keepingTime returns the stacks of the goroutines that keep time from advancing, and whether all of them wait for mutexes.
func keepingTime(all string) (stacks string, stuck bool) {
	busy := false
	for stack := range strings.SplitSeq(all, "\n\n") {
		if inBubble.MatchString(stack) && !durably.MatchString(stack) {
			stacks += stack + "\n\n"
			busy = busy || !onMutex.MatchString(stack)
		}
	}
	return stacks, stacks != "" && !busy
}

func cpuTime() time.Duration {
	var u syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &u)
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}
