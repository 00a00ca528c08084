package transfer

import (
	"log/slog"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/storage/jobs"
)

// Only real failures count, and only as long as raft asks for snapshots.
func TestSendJob(t *testing.T) {
	for status, counts := range map[int]bool{
		http.StatusInternalServerError: true, http.StatusServiceUnavailable: false, http.StatusInsufficientStorage: false,
	} {
		synctest.Test(t, func(t *testing.T) {
			j := sendJob{board: jobs.NewBoard(slog.New(slog.DiscardHandler))}
			for range 2 {
				j.begin()
				time.Sleep(5 * time.Minute) // as a snapshot that stalls
				j.end(t.Context(), 2, &refusedError{status: status})
				time.Sleep(time.Second)
			}
			if got := j.board.Failing(); (len(got) > 0) != counts {
				t.Errorf("status %d: %+v keep failing", status, got)
			}
			time.Sleep(sendIdle)
			if got := j.board.Failing(); len(got) > 0 {
				t.Errorf("status %d: %+v keep failing without attempts", status, got)
			}
		})
	}
}
