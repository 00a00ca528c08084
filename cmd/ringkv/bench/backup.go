package bench

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/process"
)

// The workload backup measures a backup of idle nodes, then the same load twice: first as a baseline, and then while one backup after
// the other is taken.

// BackupResult is what the workload backup measures in addition to the load.
type BackupResult struct {
	Idle   BackupSpeed   `json:"idle"`   // of nodes without other requests
	Loaded []BackupSpeed `json:"loaded"` // during the load
	Baseline
}

// BackupSpeed describes one backup.
type BackupSpeed struct {
	Keys    uint64  `json:"keys"`
	Bytes   uint64  `json:"bytes"` // of keys and values
	Seconds float64 `json:"seconds"`
	PeakRSS int64   `json:"peak_rss_bytes"` // of the largest server; 0 if its process is not known
}

const (
	fillTxnBytes = 1 << 20 // of values in one transaction
	fillTxnKeys  = 250
	rssEvery     = 100 * time.Millisecond
)

func (l *load) runBackups(ctx context.Context) (*Result, error) {
	if err := l.fillByPartition(ctx); err != nil {
		return nil, err
	}
	var r BackupResult
	var err error
	if r.Idle, err = l.backup(ctx); err != nil {
		return nil, err
	}
	result, baseline, err := l.runBeside(ctx, func(ctx context.Context) error {
		b, err := l.backup(ctx)
		if err == nil {
			r.Loaded = append(r.Loaded, b)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	r.Baseline, result.Backup, result.printMore = baseline, &r, r.print
	return result, nil
}

// backup takes a backup of everything, and verifies it.
func (l *load) backup(ctx context.Context) (BackupSpeed, error) {
	began := time.Now()
	stream, err := l.clients[0].Backup(ctx, "")
	if err != nil {
		return BackupSpeed{}, err
	}
	defer func() { _ = stream.Close() }()
	var (
		s       BackupSpeed
		sampled time.Time
	)
	_, m, err := backupfile.Verify(stream, func(*backupfile.Header, int) {
		if time.Since(sampled) < rssEvery {
			return
		}
		sampled = time.Now()
		usages, _ := process.ReadUsages(l.cfg.PIDs) // a server that ends also ends the backup
		for _, u := range usages {
			s.PeakRSS = max(s.PeakRSS, u.RSS)
		}
	})
	s.Keys, s.Bytes, s.Seconds = m.Keys, m.Bytes, time.Since(began).Seconds()
	return s, err
}

// fillByPartition writes all keys, many of a partition at once.
func (l *load) fillByPartition(ctx context.Context) error {
	parts := make([][]string, l.cfg.Partitions)
	for i := range l.keys.n {
		key := l.keys.plainKey(i)
		p := l.keys.ring.Partition([]byte(key))
		parts[p] = append(parts[p], key)
	}
	batch := max(1, min(fillTxnKeys, fillTxnBytes/(l.cfg.ValueBytes+1)))
	return l.fill(ctx, "loading keys", fillers, len(parts), l.workload.value, func(ctx context.Context, c *client.Client, p int, value []byte) error {
		for keys := range slices.Chunk(parts[p], batch) {
			txn := client.NewTxn()
			for _, key := range keys {
				txn.Put(key, value)
			}
			if _, err := c.Transact(ctx, txn); err != nil {
				return err
			}
			l.finished.Add(int64(len(keys)))
		}
		return nil
	})
}

func (r *BackupResult) print(out io.Writer) error {
	return printJobs(out, "backup", r.Idle, r.Loaded, &r.Baseline, "no backup was complete")
}

func (s BackupSpeed) String() string {
	return fmt.Sprintf("%d keys in %.2f s, %.0f keys/s, %.0f MB/s, largest node %.0f MB RSS",
		s.Keys, s.Seconds, float64(s.Keys)/s.Seconds, float64(s.Bytes)/s.Seconds/1e6, float64(s.PeakRSS)/1e6)
}
