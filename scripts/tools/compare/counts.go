package main

import (
	"context"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"
)

// counts is work whose amount does not depend on the speed of the machine.
type counts struct {
	messages int64 // TCP segments with new data on the whole machine: between the nodes, and with the clients
	syscalls int64 // of the nodes, that read or write; Linux counts no others without tracing
	fsyncs   int64 // of the nodes' raft logs

	at time.Duration // when they were read; after subtract, the time between both readings
}

func (c *counts) subtract(earlier counts) {
	c.messages -= earlier.messages
	c.syscalls -= earlier.syscalls
	c.fsyncs -= earlier.fsyncs
	c.at -= earlier.at
}

// counts returns what the cluster has done since its start, or nothing unless the load is counted.
func (l *load) counts(ctx context.Context, c *cluster) (sum counts, err error) {
	if !l.counted {
		return counts{}, nil
	}
	sum.at = time.Since(began)
	if sum.messages, err = segmentsSent(); err != nil {
		return counts{}, err
	}
	for _, n := range c.nodes {
		syscalls, err := n.syscalls()
		if err != nil {
			return counts{}, err
		}
		sum.syscalls += syscalls
	}
	for _, n := range c.nodes { // last, because a throttled node answers slowly
		fsyncs, err := n.metric(ctx, c.system.fsyncMetric())
		if err != nil {
			return counts{}, err
		}
		sum.fsyncs += fsyncs
	}
	return sum, nil
}

// segmentsSent reads TCPOrigDataSent. Its file has pairs of lines: the names of counters, and their values.
func segmentsSent() (int64, error) {
	const file, name = "/proc/net/netstat", "TCPOrigDataSent"
	text, err := os.ReadFile(file)
	if err != nil {
		return 0, err
	}
	lines := strings.Split(string(text), "\n")
	for i := 0; i+1 < len(lines); i += 2 {
		if at := slices.Index(strings.Fields(lines[i]), name); at >= 0 {
			return strconv.ParseInt(strings.Fields(lines[i+1])[at], 10, 64)
		}
	}
	return 0, fmt.Errorf("%s has no %s", file, name)
}

func (n *node) syscalls() (int64, error) {
	text, err := os.ReadFile(fmt.Sprintf("/proc/%d/io", n.process.Process.Pid))
	if err != nil {
		return 0, err
	}
	var bytes, reads, writes int64
	_, err = fmt.Sscanf(string(text), "rchar: %d\nwchar: %d\nsyscr: %d\nsyscw: %d", &bytes, &bytes, &reads, &writes)
	return reads + writes, err
}

// each returns a count for one operation. It divides rates, because the counts span a little more than the measured time.
func (r *result) each(count int64) float64 {
	return float64(count) / r.counts.at.Seconds() / r.perSecond()
}

// Columns with counts for each operation.
var (
	messages = column{"messages", func(r *result) float64 { return r.each(r.counts.messages) }, "%.2f"}
	syscalls = column{"reads and writes", func(r *result) float64 { return r.each(r.counts.syscalls) }, "%.2f"}
	fsyncs   = column{"fsyncs", func(r *result) float64 { return r.each(r.counts.fsyncs) }, "%.2f"}
)
