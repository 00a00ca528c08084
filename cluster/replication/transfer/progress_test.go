package transfer

import (
	"bytes"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/storage/snapshot"
)

// TestPaceIsShared shows that two snapshots together keep to the rate, and that time without a snapshot is not saved up.
func TestPaceIsShared(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := progress{rate: 1 << 20}
		begun := time.Now()
		done := make(chan struct{})
		for range 2 {
			go func() {
				r := p.begin(1)
				defer p.end(r)
				for range 4 {
					if err := p.add(t.Context(), r, 1<<19); err != nil {
						t.Error(err)
					}
				}
				done <- struct{}{}
			}()
		}
		<-done
		<-done
		if took := time.Since(begun); took != 4*time.Second {
			t.Errorf("4 MiB at 1 MiB/s took %v", took)
		}
		time.Sleep(time.Minute)
		if pause := p.pace(p.begin(1), 1<<20, time.Now()); pause != time.Second {
			t.Errorf("after a pause, 1 MiB waits for %v", pause)
		}
	})
}

// A piece has several frames. The time that it takes to arrive counts for all of them.
func TestPiecesThatArriveAtTheRateAreNotDelayed(t *testing.T) {
	var data bytes.Buffer
	v := filledEngine(t).View()
	defer v.Close()
	if err := snapshot.Write(v, testPartition, &data); err != nil {
		t.Fatal(err)
	}
	synctest.Test(t, func(t *testing.T) {
		files := newDir(t, worker.Normal)
		files.progress.rate = pieceBytes
		var fetching time.Duration
		pieces := &pieceReader{fetch: func(int64) ([]byte, error) {
			if data.Len() == 0 {
				return nil, io.EOF
			}
			time.Sleep(time.Second)
			fetching += time.Second
			return data.Next(pieceBytes), nil
		}}
		begun := time.Now()
		if _, _, err := files.receive(t.Context(), testPartition, pieces, 0); err != nil {
			t.Fatal(err)
		}
		if paused := time.Since(begun) - fetching; paused > time.Second/10 {
			t.Errorf("paused for %v", paused)
		}
	})
}
