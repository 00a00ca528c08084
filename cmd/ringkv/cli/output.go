package cli

import (
	"encoding/json"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"strconv"
	"strings"
	"syscall"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// WriteJSON writes v as one line of JSON.
func WriteJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

// PrintJSON prints v on standard output, as one line of JSON.
func (a *App) PrintJSON(v any) error { return WriteJSON(a.Stdout, v) }

// Printf prints text on standard output.
func (a *App) Printf(format string, args ...any) error {
	_, err := fmt.Fprintf(a.Stdout, format, args...)
	return err
}

// PrintResult prints v with --json, and otherwise the text.
func (a *App) PrintResult(v any, format string, args ...any) error {
	if a.AsJSON {
		return a.PrintJSON(v)
	}
	return a.Printf(format, args...)
}

// Table returns a header and a line for each row, with their tab-separated columns aligned.
func Table[T any](header string, rows []T, line func(*T) string) string {
	var text strings.Builder
	w := output.Table(&text)
	_, _ = io.WriteString(w, header) // writes to memory do not fail
	for i := range rows {
		_, _ = fmt.Fprintln(w, line(&rows[i]))
	}
	_ = w.Flush()
	return text.String()
}

// UseColour reports whether output to w should have colours: w is a terminal, and NO_COLOR is not set.
func (a *App) UseColour(w io.Writer) bool { return output.IsTerminal(w) && a.Getenv("NO_COLOR") == "" }

// KeyField is a key in JSON output: as text, or in base64 if it is not UTF-8.
type KeyField struct {
	Key    string `json:"key,omitempty"`
	KeyB64 []byte `json:"key_b64,omitempty"`
}

// KeyOf returns key in the form for JSON output.
func KeyOf(key string) KeyField {
	if utf8.ValidString(key) {
		return KeyField{Key: key}
	}
	return KeyField{KeyB64: []byte(key)}
}

// FlushTimeout is how long the process waits at its end until the last lines are written.
const FlushTimeout = time.Second

// QueueOutput puts a queue in front of the standard streams of a command that runs nodes, so that a reader that hangs or has
// ended does not stop the nodes. The caller must call flush at the end.
func (a *App) QueueOutput(command string) (flush func()) {
	report := func(lines uint64) []byte {
		return fmt.Appendf(nil, "ringkv: %d lines were dropped here, because they were not read in time\n", lines)
	}
	switch command {
	case "serve":
		signal.Ignore(syscall.SIGPIPE) // otherwise the node ends when the reader of its log does
		q := output.NewQueue(a.Stderr, report)
		a.Stderr, a.LogQueue = q, q
		log.SetOutput(FlushingWriter{q}) // some libraries log their reason there before they end the process
		return func() {
			q.Close(FlushTimeout)
			log.SetOutput(os.Stderr)
			signal.Reset(syscall.SIGPIPE)
		}
	case "dev":
		out, errs := output.NewQueue(output.Unguarded(a.Stdout), report), output.NewQueue(a.Stderr, report)
		a.Stdout, a.Stderr = out, errs
		return func() {
			out.Close(FlushTimeout)
			errs.Close(FlushTimeout)
		}
	}
	return func() {}
}

// FlushingWriter flushes the queue after each write, because the process may end directly afterwards.
type FlushingWriter struct{ Queue *output.Queue }

// Write implements io.Writer.
func (w FlushingWriter) Write(p []byte) (int, error) {
	n, err := w.Queue.Write(p)
	w.Queue.Flush(FlushTimeout)
	return n, err
}

// Counted returns n and the noun what, in the plural unless n is 1.
func Counted(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// CountedEntries is Counted for the entries of journals.
func CountedEntries(n int64) string {
	if n == 1 {
		return "1 entry"
	}
	return fmt.Sprintf("%d entries", n)
}

// AppendPlain appends s as it is if it is printable text that does not look quoted, and quotes it otherwise.
func AppendPlain(dst []byte, s string) []byte {
	plain := utf8.ValidString(s) && s != "" && s[0] != '"' &&
		!strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
	if plain {
		return append(dst, s...)
	}
	return strconv.AppendQuote(dst, s)
}
