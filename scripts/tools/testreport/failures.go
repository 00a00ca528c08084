package main

import (
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

const (
	failureLines = 24  // for all failures together, unless their names and one message each need more
	messageRunes = 400 // of one message
)

var (
	// messageStart matches the first line of a message of t.Error or t.Log, and that of a crash.
	messageStart = regexp.MustCompile(`^(?: +(\S+\.go):(\d+): |panic: |fatal error: )`)
	nodeLog      = regexp.MustCompile(`: log of \S+:\n`)
	logCall      = regexp.MustCompile(`\.Logf?\(`)
)

// errorsOf returns the first and the last message of each place in a test's output, each as one line. The last one matters because the
// logs and the failure of a helper all have the place of its caller. It leaves out what it knows to be logs, unless there is nothing else.
func errorsOf(pkg string, output []string) []string {
	var errs, logs []string
	seen, last := map[string]bool{}, map[string]int{}
	for i, line := range output {
		last[messageStart.FindString(line)] = i
	}
	for i, line := range output {
		m := messageStart.FindStringSubmatch(line)
		if m == nil || seen[m[0]] && i != last[m[0]] || nodeLog.MatchString(line) {
			continue
		}
		seen[m[0]] = true
		end := i + 1
		for end < len(output) && strings.HasPrefix(output[end], " ") && !messageStart.MatchString(output[end]) {
			end++
		}
		if logCall.MatchString(sourceLine(pkg, m[1], m[2])) {
			logs = append(logs, oneLine(output[i:end]))
		} else {
			errs = append(errs, oneLine(output[i:end]))
		}
	}
	if errs == nil {
		return logs
	}
	return errs
}

func oneLine(lines []string) string {
	return fmt.Sprintf("    %.*s\n", messageRunes, strings.Join(strings.Fields(strings.Join(lines, " ")), " "))
}

// sourceLine returns a line of a package below the working directory, or "". The events of go test do not tell t.Log from t.Error.
func sourceLine(pkg, file, number string) string {
	source, _ := os.ReadFile(filepath.Join(strings.TrimPrefix(pkg, module), file))
	lines := strings.Split(string(source), "\n")
	if n, _ := strconv.Atoi(number); n >= 1 && n <= len(lines) {
		return lines[n-1]
	}
	return ""
}

// fail records the failure of a test or a package. "go -C" reaches the packages of all modules.
func (r *report) fail(n name, messages []string) {
	r.failures[n] = messages
	command := fmt.Sprintf("%s go -C %s test -count=1 %s", r.command.Env, strings.TrimPrefix(n.pkg, module), r.command.Flags)
	if top, _, _ := strings.Cut(n.test, "/"); top != "" {
		command += fmt.Sprintf(" -run '^%s$'", top)
	}
	r.repeat[n] = strings.Join(strings.Fields(command), " ")
}

// printFailures prints the failed tests with their last messages. It leaves out one that has no message and a failed subtest.
func (r *report) printFailures(out io.Writer) {
	names := slices.DeleteFunc(slices.SortedFunc(maps.Keys(r.failures), byName), func(n name) bool {
		return len(r.failures[n]) == 0 && r.hasFailure(n.pkg, n.test+"/")
	})
	for _, n := range names {
		messages, count := r.failures[n], max(1, failureLines/len(names)-1)
		fmt.Fprintf(out, "failed: %s\n%s", strings.TrimSpace(n.String()), strings.Join(messages[max(0, len(messages)-count):], ""))
		fmt.Fprintf(out, "    repeat: %s\n", r.repeat[n])
	}
}

// hasFailure reports whether a test of a package has failed whose name has a prefix.
func (r *report) hasFailure(pkg, prefix string) bool {
	for n := range r.failures {
		if n.pkg == pkg && strings.HasPrefix(n.test, prefix) {
			return true
		}
	}
	return false
}
