package monitor

import (
	"slices"
	"time"

	"github.com/ringkv/ringkv/cluster/status/health"
	"github.com/ringkv/ringkv/storage/layout"
)

const (
	minute       = int(time.Minute / HistoryStep) // in steps
	slowFsync    = 100 * time.Millisecond         // of the 99th percentile of a step
	slowSteps    = 3                              // in a row, with fsyncs, until the disk counts as slow
	enoughFsyncs = 5                              // of a step, for a percentile
	usualSteps   = 5 * 60 / 10                    // with fsyncs, until the usual percentile is known
	trendSteps   = 2 * minute * 5                 // until a trend of the disk space is known
	trendParts   = 4                              // of the samples; the free space must fall from each to the next
)

// nodeFigures are this node's figures at present.
func (m *Monitor) nodeFigures(now time.Time) *health.Figures {
	f := m.recorded(now.Truncate(HistoryStep).Round(0))
	f.DiskFree, f.DiskReserve, f.DiskLevel = m.cfg.Disk.FreeBytes(), m.cfg.Disk.Reserve(), int(m.cfg.Disk.Usage())
	f.DamagedReplicas, f.UnequalPartitions = m.cfg.Damaged(), m.cfg.Unequal()
	mode := m.cfg.Executor.LedMode()
	f.Suspended, f.Restoring, f.Standby = mode == layout.Suspended, mode == layout.Restoring, mode == layout.Standby
	if m.cfg.MetadataBehind != nil {
		f.MetadataBehind = m.cfg.MetadataBehind()
	}
	if m.cfg.CertificateExpiry != nil {
		f.CertificateExpiry = m.cfg.CertificateExpiry()
	}
	f.FailingJobs = m.failingJobs()
	f.ThrottledShare, f.ThrottledFor = m.throttled()
	if m.cfg.WrongAddresses != nil {
		f.WrongAddresses = m.cfg.WrongAddresses()
	}
	if m.cfg.Traffic != nil {
		f.HangUps = m.cfg.Traffic.HangUps()
		f.MisfitsMet = m.cfg.Traffic.MisfitsMet()
		f.Shortage = m.cfg.Traffic.Shortage()
	}
	if m.cfg.Traffic != nil && m.cfg.Traffic.Gate != nil {
		f.Saturation = m.cfg.Traffic.Gate.Saturation()
	}
	return &f
}

// measureData notes the size of the storage at the end of a step.
func (m *Monitor) measureData() {
	size := m.cfg.DataBytes()
	m.mu.Lock()
	defer m.mu.Unlock()
	m.dataBytes = append(m.dataBytes[max(0, len(m.dataBytes)-HistorySteps):], size)
}

// growth is by how much the sizes of consecutive steps rose in the last span.
func growth(sizes []int64, span time.Duration) int64 {
	if len(sizes) == 0 {
		return 0
	}
	last := len(sizes) - 1
	return sizes[last] - sizes[max(0, last-int(span/HistoryStep))]
}

// recorded are the figures that come from the recorder. They change with every step.
func (m *Monitor) recorded(end time.Time) health.Figures {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !end.Equal(m.figured) {
		samples := m.cfg.Recorder.Until(end, HistorySteps)
		if samples[len(samples)-1] == nil { // the step has ended just now, and is stored in a moment
			return m.figures
		}
		m.figures, m.figured = summarize(samples, end, m.cfg.Disk.Reserve()), end
		m.figures.DataGrowth = growth(m.dataBytes, m.figures.DiskTrend)
	}
	return m.figures
}

// summarize judges the samples of the last hour. The last one ended at end, and is not nil.
func summarize(samples []*Sample, end time.Time, reserve int64) health.Figures {
	var f health.Figures
	summarizeFsyncs(&f, samples, end)
	summarizeRefusals(&f, samples, end)
	f.Denied = health.Denials{LastMinute: denied(samples[len(samples)-minute:]), LastHour: denied(samples)}
	forecast(&f, samples, reserve)
	for i := len(samples) - 1; i >= 0 && samples[i] != nil && samples[i].DiskFree < reserve; i-- {
		f.DiskSince = startOf(i, samples, end)
	}
	return f
}

// startOf is when step i began.
func startOf(i int, samples []*Sample, end time.Time) time.Time {
	return end.Add(-time.Duration(len(samples)-i) * HistoryStep)
}

func summarizeFsyncs(f *health.Figures, samples []*Sample, end time.Time) {
	var recent []Counts
	var usual []time.Duration
	slow, broken := 0, false
	for i := len(samples) - 1; i >= 0; i-- {
		s := samples[i]
		if s == nil {
			continue
		}
		isRecent := i >= len(samples)-minute
		if isRecent {
			recent = append(recent, s.Fsync)
		}
		if s.Fsync.Total() < enoughFsyncs {
			continue
		}
		p99, _ := s.Fsync.Percentile(.99)
		if !isRecent {
			usual = append(usual, p99)
		}
		broken = broken || p99 < slowFsync || slow == 0 && !isRecent
		if !broken {
			if slow++; slow >= slowSteps {
				f.FsyncSlowSince = startOf(i, samples, end)
			}
		}
	}
	if sum := Sum(recent...); sum.Total() >= enoughFsyncs {
		f.Fsync, _ = sum.Percentile(.99)
	}
	if len(usual) >= usualSteps {
		slices.Sort(usual)
		f.FsyncUsual = usual[len(usual)/2]
	}
}

func summarizeRefusals(f *health.Figures, samples []*Sample, end time.Time) {
	last := -1
	for i := len(samples) - 1; i >= 0; i-- {
		s := samples[i]
		if s == nil || s.Refused == 0 {
			continue
		}
		if i >= len(samples)-minute {
			f.RefusedWrites += int(s.Refused)
		}
		if last < 0 {
			f.LastRefused, last = startOf(i+1, samples, end), i
		}
		if last-i <= minute { // without a pause of more than a minute
			f.RefusedSince, last = startOf(i, samples, end), i
		}
	}
}

// denied returns how many requests were refused for their token during the samples.
func denied(samples []*Sample) (n int) {
	for _, s := range samples {
		if s != nil {
			n += int(s.Denied)
		}
	}
	return n
}

// forecast sets the time until the free space falls below the reserve, if it falls steadily and there are enough samples. The storage
// takes and frees space in bursts, so each part of the samples counts with the most that was free in it. The pace is the slowest from one
// part to the next, so that one large file is no trend.
func forecast(f *health.Figures, samples []*Sample, reserve int64) {
	first := slices.IndexFunc(samples, func(s *Sample) bool { return s != nil })
	if samples = samples[first:]; len(samples) < trendSteps {
		return
	}
	part := len(samples) / trendParts
	var free [trendParts]int64 // the newest first
	for i := range free {
		free[i] = mostFree(samples[len(samples)-(i+1)*part:][:part])
	}
	pace := free[1] - free[0]
	for i := 2; i < trendParts; i++ {
		pace = min(pace, free[i]-free[i-1])
	}
	left := mostFree(samples[len(samples)-minute:]) - reserve
	if pace <= free[0]/2000 || left <= 0 { // it is the usual noise
		return
	}
	f.DiskFullIn = time.Duration(float64(left) / float64(pace) * float64(part) * float64(HistoryStep))
	f.DiskTrend, f.DiskUsed = time.Duration(len(samples))*HistoryStep, samples[0].DiskFree-samples[len(samples)-1].DiskFree
}

func mostFree(samples []*Sample) int64 {
	most := int64(0)
	for _, s := range samples {
		if s != nil {
			most = max(most, s.DiskFree)
		}
	}
	return most
}
