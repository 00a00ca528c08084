//go:build unix

package wholetest

import (
	"bytes"
	"flag"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"runtime/pprof"
	"testing/synctest"
)

var heapProfilesFlag = flag.String("heap-profiles", "", "TestLeftAlone writes a profile of the heap into this directory after each hour")

// footprint is what the nodes, the archiver and the test use together, in the order of footprintNames.
type footprint [7]int64

func footprintNames() [len(footprint{})]string {
	return [...]string{"heap", "goroutines", "open files", "files of nodes", "bytes of nodes", "files of archive", "bytes of archive"}
}

// measure prints and returns the footprint at the end of an hour, when no workload runs.
func (d *days) measure(hour int) footprint {
	synctest.Wait()
	runtime.GC()
	runtime.GC() // empties each sync.Pool
	var memory runtime.MemStats
	runtime.ReadMemStats(&memory)
	open, err := os.ReadDir("/dev/fd")
	d.must(err)
	var dirs []string
	for _, n := range d.nodes {
		dirs = append(dirs, n.disk.dir)
	}
	nodeFiles, nodeBytes := d.countFiles(dirs...)
	archiveFiles, archiveBytes := d.countFiles(d.archiveDir)
	f := footprint{int64(memory.HeapAlloc), int64(runtime.NumGoroutine()), int64(len(open)), nodeFiles, nodeBytes, archiveFiles, archiveBytes}

	line := fmt.Sprintf("hour %d", hour)
	for i, name := range footprintNames() {
		line += fmt.Sprintf(", %s %d", name, f[i])
	}
	d.event("%s", line)
	if *heapProfilesFlag != "" {
		var profile bytes.Buffer
		d.must(pprof.WriteHeapProfile(&profile))
		d.must(os.WriteFile(filepath.Join(*heapProfilesFlag, fmt.Sprintf("hour-%d.pprof", hour)), profile.Bytes(), 0o600))
	}
	return f
}

// countFiles returns the number and the size of the files below some directories. All goroutines must be blocked.
func (w *world) countFiles(dirs ...string) (files, size int64) {
	for _, dir := range dirs {
		w.must(filepath.WalkDir(dir, func(_ string, entry fs.DirEntry, err error) error {
			if err != nil || entry.IsDir() {
				return err
			}
			info, err := entry.Info()
			if err == nil {
				files, size = files+1, size+info.Size()
			}
			return err
		}))
	}
	return files, size
}

// compareLastDays wants no peak of the last day more than a tenth above that of the day before. The first day fills caches and logs.
func (w *world) compareLastDays(hours []footprint) {
	if len(hours) < 3*hoursOfDay {
		return
	}
	lastDays := hours[len(hours)-2*hoursOfDay:]
	before, last := peakOf(lastDays[:hoursOfDay]), peakOf(lastDays[hoursOfDay:])
	for i, name := range footprintNames() {
		w.event("peak of %s: %d on the day before the last, %d on the last", name, before[i], last[i])
		if last[i] > before[i]+before[i]/10 {
			w.fail("the peak of %s has grown by more than a tenth in a day", name)
		}
	}
}

func peakOf(hours []footprint) (peak footprint) {
	for _, f := range hours {
		for i := range f {
			peak[i] = max(peak[i], f[i])
		}
	}
	return peak
}
