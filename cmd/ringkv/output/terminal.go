// Package output writes text for people: tables, cells of CSV, progress, and the lines of several processes. A Queue keeps a process
// from blocking on its standard streams.
package output

import (
	"fmt"
	"io"
	"os"
	"strings"
	"text/tabwriter"
	"unicode/utf8"

	"golang.org/x/term"
)

// IsTerminal reports whether stream is a terminal, or a Queue or Guard for one.
func IsTerminal(stream any) bool {
	if q, ok := stream.(*Queue); ok {
		stream = q.out
	}
	if g, ok := stream.(*guard); ok {
		stream = g.terminal
	}
	f, ok := stream.(*os.File)
	return ok && term.IsTerminal(int(f.Fd()))
}

// ProgressFunc replaces the current progress line; "" removes it.
type ProgressFunc func(line string)

// Progress returns a ProgressFunc for w. It prints nothing unless w is a terminal.
func Progress(w io.Writer) ProgressFunc {
	if !IsTerminal(w) {
		return func(string) {}
	}
	terminal := Unguarded(w)
	return func(line string) { fmt.Fprintf(terminal, "\r\x1b[K%s", oneRow(terminal, Escape(line))) }
}

// oneRow cuts a line to the width of a terminal, because only the row of the cursor can be replaced.
func oneRow(terminal io.Writer, line string) string {
	row := []rune(strings.NewReplacer("\n", " ", "\t", " ").Replace(line))
	if width, _ := Size(terminal); width > 0 {
		row = row[:min(len(row), width)]
	}
	return string(row)
}

// Size returns the columns and rows of a terminal, 0 if they are not known.
func Size(w io.Writer) (width, height int) {
	if f, ok := Unguarded(w).(*os.File); ok {
		if width, height, err := term.GetSize(int(f.Fd())); err == nil {
			return width, height
		}
	}
	return 0, 0
}

// Table returns a writer that aligns tab-separated columns. The caller must flush it.
func Table(w io.Writer) *tabwriter.Writer { return tabwriter.NewWriter(w, 0, 0, 2, ' ', 0) }

// Width is the maximum width of lines of text, in characters.
const Width = 80

// Fold breaks a line that is wider than Width at spaces, and indents the following lines.
func Fold(line string) string {
	const indent = "          "
	var folded strings.Builder
	for utf8.RuneCountInString(line) > Width {
		end := len(string([]rune(line)[:Width+1]))
		at := strings.LastIndexByte(line[:end], ' ')
		if strings.TrimSpace(line[:max(at, 0)]) == "" {
			break // a single word is wider
		}
		folded.WriteString(line[:at] + "\n")
		line = indent + line[at+1:]
	}
	return folded.String() + line
}
