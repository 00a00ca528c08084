package main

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

// writeJSON writes v as one line of JSON.
func writeJSON(w io.Writer, v any) error {
	enc := json.NewEncoder(w)
	enc.SetEscapeHTML(false)
	return enc.Encode(v)
}

func (a *App) printJSON(v any) error { return writeJSON(a.stdout, v) }

// printf prints text on standard output.
func (a *App) printf(format string, args ...any) error {
	_, err := fmt.Fprintf(a.stdout, format, args...)
	return err
}

// printResult prints v with --json, and otherwise the text.
func (a *App) printResult(v any, format string, args ...any) error {
	if a.asJSON {
		return a.printJSON(v)
	}
	return a.printf(format, args...)
}

// table returns a header and a line for each row, with their tab-separated columns aligned.
func table[T any](header string, rows []T, line func(*T) string) string {
	var text strings.Builder
	w := output.Table(&text)
	_, _ = io.WriteString(w, header) // writes to memory do not fail
	for i := range rows {
		_, _ = fmt.Fprintln(w, line(&rows[i]))
	}
	_ = w.Flush()
	return text.String()
}

// useColour reports whether output to w should have colours: w is a terminal, and NO_COLOR is not set.
func (a *App) useColour(w io.Writer) bool { return output.IsTerminal(w) && a.getenv("NO_COLOR") == "" }

// keyField is a key in JSON output: as text, or in base64 if it is not UTF-8.
type keyField struct {
	Key    string `json:"key,omitempty"`
	KeyB64 []byte `json:"key_b64,omitempty"`
}

func keyOf(key string) keyField {
	if utf8.ValidString(key) {
		return keyField{Key: key}
	}
	return keyField{KeyB64: []byte(key)}
}

// flushTimeout is how long the process waits at its end until the last lines are written.
const flushTimeout = time.Second

// queueOutput puts a queue in front of the standard streams of a command that runs nodes, so that a reader that hangs or has
// ended does not stop the nodes. The caller must call flush at the end.
func (a *App) queueOutput(command string) (flush func()) {
	report := func(lines uint64) []byte {
		return fmt.Appendf(nil, "ringkv: %d lines were dropped here, because they were not read in time\n", lines)
	}
	switch command {
	case "serve":
		signal.Ignore(syscall.SIGPIPE) // otherwise the node ends when the reader of its log does
		q := output.NewQueue(a.stderr, report)
		a.stderr, a.logQueue = q, q
		log.SetOutput(flushingWriter{q}) // some libraries log their reason there before they end the process
		return func() {
			q.Close(flushTimeout)
			log.SetOutput(os.Stderr)
			signal.Reset(syscall.SIGPIPE)
		}
	case "dev":
		out, errs := output.NewQueue(output.Unguarded(a.stdout), report), output.NewQueue(a.stderr, report)
		a.stdout, a.stderr = out, errs
		return func() {
			out.Close(flushTimeout)
			errs.Close(flushTimeout)
		}
	}
	return func() {}
}

// flushingWriter flushes the queue after each write, because the process may end directly afterwards.
type flushingWriter struct{ queue *output.Queue }

// Write implements io.Writer.
func (w flushingWriter) Write(p []byte) (int, error) {
	n, err := w.queue.Write(p)
	w.queue.Flush(flushTimeout)
	return n, err
}

func size(bytes int64) string {
	switch {
	case bytes >= 10<<30:
		return fmt.Sprintf("%d GiB", bytes>>30)
	case bytes >= 10<<20:
		return fmt.Sprintf("%d MiB", bytes>>20)
	case bytes >= 10<<10:
		return fmt.Sprintf("%d KiB", bytes>>10)
	}
	return fmt.Sprintf("%d bytes", bytes)
}

func counted(n int, what string) string {
	if n == 1 {
		return "1 " + what
	}
	return fmt.Sprintf("%d %ss", n, what)
}

// appendPlain appends s as it is if it is printable text that does not look quoted, and quotes it otherwise.
func appendPlain(dst []byte, s string) []byte {
	plain := utf8.ValidString(s) && s != "" && s[0] != '"' &&
		!strings.ContainsFunc(s, func(r rune) bool { return !unicode.IsPrint(r) })
	if plain {
		return append(dst, s...)
	}
	return strconv.AppendQuote(dst, s)
}
