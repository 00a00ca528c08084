// Command testreport turns the events of "go test -json" into text. It reads them from standard input.
//
// By default it prints progress: a line for each package and each slow test, and the output of what failed. With -summary it prints
// the result of several runs together: the slowest tests, those that no run executed with their reasons, the failed ones with their
// errors and the commands that repeat them, and the counts. With -audit it checks that the gate or the search has run all its tests.
//
// With -long or -raced it reads no events. It selects tests for the gate from the source below the working directory.
package main

import (
	"bufio"
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"time"
)

// event is a line of "go test -json".
type event struct {
	Time                          time.Time
	Action, Package, Test, Output string
	Key, Value                    string // of the action "attr"
	Env, Flags                    string // of the action "command", which scripts/sections.sh writes before the events of each go test
}

// marksSearch reports whether the event comes from a call of tier.Search.
func (e event) marksSearch() bool {
	return e.Action == "attr" && e.Key == "tier" && e.Value == "search"
}

func main() {
	summary := flag.Bool("summary", false, "print a summary at the end, and no progress")
	script := flag.String("audit", "", `check that the "gate" or the "search" has run all its tests below the working directory`)
	long := flag.Bool("long", false, "print the directory and the name of each test that is long or has two sizes")
	raced := flag.Bool("raced", false, "print a pattern of the tests that the race detector runs in full in the packages of the arguments")
	flag.Parse()
	var err error
	switch {
	case *script != "":
		err = audit(os.Stdin, os.Stdout, os.DirFS("."), *script)
	case *long:
		err = printLong(os.Stdout, os.DirFS("."))
	case *raced:
		err = printRaced(os.Stdout, os.DirFS("."), flag.Args())
	default:
		err = run(os.Stdin, os.Stdout, *summary)
	}
	if err != nil {
		fmt.Fprintln(os.Stderr, "testreport:", err)
		os.Exit(1)
	}
}

func run(in io.Reader, out io.Writer, summary bool) error {
	r := &report{progress: out, running: map[name]*running{}, results: map[name]result{}, failures: map[name][]string{}, repeat: map[name]string{}}
	if summary {
		r.progress = io.Discard
		defer r.summarize(out)
	}
	return readEvents(in, r.progress, r.add)
}

// readEvents calls add for each event, and copies all other lines to text.
func readEvents(in io.Reader, text io.Writer, add func(event)) error {
	for lines := bufio.NewReader(in); ; {
		line, err := lines.ReadBytes('\n')
		var e event
		if json.Unmarshal(line, &e) == nil {
			add(e)
		} else {
			fmt.Fprintf(text, "%s", line)
		}
		if errors.Is(err, io.EOF) {
			return nil
		}
		if err != nil {
			return fmt.Errorf("read events: %w", err)
		}
	}
}
