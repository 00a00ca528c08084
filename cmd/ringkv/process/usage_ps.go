//go:build unix && !linux

package process

import (
	"fmt"
	"os/exec"
	"strconv"
	"strings"
	"time"
)

// readUsage asks ps, which tells no peak.
func readUsage(pid int) (Usage, error) {
	//nolint:gosec,noctx // ps answers at once
	line, err := exec.Command("ps", "-o", "time=", "-o", "rss=", "-p", strconv.Itoa(pid)).Output()
	if err != nil {
		return Usage{}, fmt.Errorf("ps: %w", err)
	}
	return parsePS(pid, string(line))
}

// parsePS reads a line like "61:02.53 20480": minutes, seconds and hundredths of CPU time, and KiB of resident memory.
// Some systems write hours before the minutes.
func parsePS(pid int, line string) (Usage, error) {
	fields := strings.Fields(line)
	if len(fields) != 2 {
		return Usage{}, fmt.Errorf("ps says %q", line)
	}
	seconds := 0.0
	for part := range strings.SplitSeq(fields[0], ":") {
		n, err := strconv.ParseFloat(part, 64)
		if err != nil {
			return Usage{}, fmt.Errorf("CPU time of ps: %w", err)
		}
		seconds = 60*seconds + n
	}
	kib, err := strconv.ParseInt(fields[1], 10, 64)
	if err != nil {
		return Usage{}, fmt.Errorf("memory of ps: %w", err)
	}
	return Usage{PID: pid, CPU: time.Duration(seconds * float64(time.Second)), RSS: kib << 10}, nil
}
