package bench

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"sync/atomic"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/process"
)

// Sample is the state of the servers at one moment.
type Sample struct {
	Seconds   float64 `json:"seconds"`
	Ops       int64   `json:"operations"` // successful operations since the start, without the loading of keys
	RSSBytes  []int64 `json:"rss_bytes,omitempty"`
	DiskBytes []int64 `json:"disk_bytes,omitempty"`
}

// takeSamples measures the servers' memory and disk space until ctx ends, so that slow growth is visible. ops counts the operations.
func takeSamples(ctx context.Context, cfg *Config, ops *atomic.Int64) (samples []Sample, err error) {
	if cfg.SampleEvery <= 0 {
		return nil, nil
	}
	for began, ticks := time.Now(), time.Tick(cfg.SampleEvery); ; {
		now := Sample{Seconds: time.Since(began).Seconds(), Ops: ops.Load()}
		if err := now.read(cfg); err != nil {
			return samples, err
		}
		samples = append(samples, now)
		if cfg.Out != nil {
			cfg.Progress("")
			_, _ = fmt.Fprintln(cfg.Out, now)
		}
		select {
		case <-ticks:
		case <-ctx.Done():
			return samples, nil
		}
	}
}

// read fills in the memory and disk space.
func (s *Sample) read(cfg *Config) error {
	usages, err := process.ReadUsages(cfg.PIDs)
	if err != nil {
		return err
	}
	for _, u := range usages {
		s.RSSBytes = append(s.RSSBytes, u.RSS)
	}
	for _, dir := range cfg.Dirs {
		size, err := diskUsage(dir)
		if err != nil {
			return err
		}
		s.DiskBytes = append(s.DiskBytes, size)
	}
	return nil
}

// diskUsage returns the disk space of all files below dir, in bytes.
func diskUsage(dir string) (total int64, err error) {
	err = filepath.WalkDir(dir, func(_ string, d fs.DirEntry, err error) error {
		if err == nil && d.Type().IsRegular() {
			var info fs.FileInfo
			if info, err = d.Info(); err == nil {
				total += allocated(info)
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // deleted since its directory was read
			return nil
		}
		return err
	})
	return total, err
}

func (s Sample) String() string {
	text := fmt.Sprintf("  at %4.0f s  %9d operations", s.Seconds, s.Ops)
	for _, part := range []struct {
		name  string
		bytes []int64
	}{{"RSS", s.RSSBytes}, {"disk", s.DiskBytes}} {
		if len(part.bytes) > 0 {
			text += fmt.Sprintf("  %s %s MB", part.name, megabytes(part.bytes))
		}
	}
	return text
}

func megabytes(list []int64) string {
	parts := make([]string, len(list))
	for i, n := range list {
		parts[i] = fmt.Sprintf("%.0f", float64(n)/1e6)
	}
	return strings.Join(parts, " ")
}
