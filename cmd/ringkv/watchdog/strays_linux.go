package watchdog

import (
	"bytes"
	"os"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"
)

// strays returns the descendants of this process that have left the command's group, but not its session. timeout does that, and so does
// a shell with job control. They remain descendants when their parents end, because of adoptOrphans.
func strays(command group) []int {
	self := os.Getpid()
	if name, _ := os.Readlink("/proc/self"); name != strconv.Itoa(self) { // /proc is missing, or has the IDs of another namespace
		return nil
	}
	session, _ := unix.Getsid(0)
	entries, _ := os.ReadDir("/proc") // those that could be read
	var found []int
	for _, e := range entries {
		pid, err := strconv.Atoi(e.Name())
		if err != nil {
			continue
		}
		if s, _ := unix.Getsid(pid); s != session {
			continue
		}
		if p := readProcess(pid); p.runs && p.group != command && p.descendsFrom(self) {
			found = append(found, pid)
		}
	}
	return found
}

// processState is a part of /proc/PID/stat. It is zero for a process that does not exist.
type processState struct {
	parent int
	group  group
	runs   bool // it is no zombie
}

func readProcess(pid int) processState {
	const state, parent, pgrp, threads = 0, 1, 2, 17 // fields after the name, see proc_pid_stat(5)
	stat, _ := os.ReadFile("/proc/" + strconv.Itoa(pid) + "/stat")
	fields := strings.Fields(string(stat[bytes.LastIndexByte(stat, ')')+1:]))
	if len(fields) <= threads {
		return processState{}
	}
	number := func(i int) int { n, _ := strconv.Atoi(fields[i]); return n }
	return processState{parent: number(parent), group: group(number(pgrp)), runs: fields[state] != "Z" || number(threads) > 1}
}

func (p processState) descendsFrom(ancestor int) bool {
	for p.parent > 1 && p.parent != ancestor {
		p = readProcess(p.parent)
	}
	return p.parent == ancestor
}
