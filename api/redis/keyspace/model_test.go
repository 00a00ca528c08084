package keyspace_test

import (
	"strconv"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
)

// TestEveryQueueIsSerial runs every queue of three jobs behind a write, with every fault. The replies and the counter must be those of
// the jobs one by one.
func TestEveryQueueIsSerial(t *testing.T) {
	kinds := []string{"add", "set", "get", "idle", "refused"}
	for _, fault := range []counterStore{{}, {outdated: true}, {second: api.ErrUnknownOutcome}, {second: api.ErrDiskFull}} {
		for i, n := 0, len(kinds); i < n*n*n; i++ {
			store, jobs := fault, []string{"add", kinds[i%n], kinds[i/n%n], kinds[i/n/n]}
			replies := runQueue(t, &store, jobs)
			if counter, ok := serial(jobs, replies, fault.second != nil); !ok || string(store.item.Value) != strconv.Itoa(counter) {
				t.Fatalf("%s: replies %v, counter %s, with %+v", strings.Join(jobs, " "), replies, store.item.Value, fault)
			}
		}
	}
}

// serial returns the counter after the jobs, and whether their replies fit. In a counterStore an unknown outcome is a commit.
func serial(jobs, replies []string, mayFail bool) (counter int, ok bool) {
	for i, kind := range jobs {
		if replies[i] != "ABORTED" && (kind == "add" || kind == "set") {
			counter++
		}
		want := strconv.Itoa(counter)
		switch kind {
		case "idle":
			want = "0"
		case "refused":
			want = "ERR"
		}
		if failed := replies[i] == "ABORTED" || replies[i] == "UNKNOWN"; replies[i] != want && (!failed || !mayFail) {
			return counter, false
		}
	}
	return counter, true
}
