package serve

import (
	"crypto/hmac"
	"crypto/rand"
	"crypto/sha256"
	"fmt"
	"log/slog"
	"regexp"
	"strings"
	"sync"
)

// maxTail limits the log lines that a node keeps in memory for bug reports, in bytes.
const maxTail = 512 << 10

// logTail keeps the last lines of a log, with marks in place of keys. It is safe for concurrent use.
type logTail struct {
	salt [sha256.Size]byte // of the marks, so that nobody can find a key by trying likely ones

	mu    sync.Mutex // guards the fields below
	lines []string   // the oldest first
	size  int        // of lines, bytes
}

// newLogTail returns a logTail, and a logger that writes to it from level on, as well as to log.
func newLogTail(log *slog.Logger, level slog.Level) (*logTail, *slog.Logger) {
	t := &logTail{}
	_, _ = rand.Read(t.salt[:]) // never fails
	own := slog.NewTextHandler(t, &slog.HandlerOptions{Level: level, ReplaceAttr: t.hideKeys})
	return t, slog.New(slog.NewMultiHandler(log.Handler(), own))
}

// Write implements io.Writer for one line.
func (t *logTail) Write(line []byte) (int, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	text := strings.TrimSuffix(string(line[:min(len(line), maxTail)]), "\n")
	t.lines, t.size = append(t.lines, text), t.size+len(text)
	for t.size > maxTail {
		t.size -= len(t.lines[0])
		t.lines[0] = ""
		t.lines = t.lines[1:]
	}
	return len(line), nil
}

// Lines returns a copy of the lines, the oldest first.
func (t *logTail) Lines() []string {
	t.mu.Lock()
	defer t.mu.Unlock()
	return append([]string{}, t.lines...)
}

// withKeys finds the places where keys and names of locks stand in attributes: in paths of the API, in quotes, and in hexadecimal.
var withKeys = regexp.MustCompile(`(/v1/(?:kv|locks)/)([^\s"?]+)|([?&](?:prefix|start|end|key|cursor)=)([^\s"&]+)|(")((?:[^"\\]|\\.)+)|(\bkey )([0-9a-f]{2,})\b`)

// hideKeys replaces keys in an attribute. Messages are constant.
func (t *logTail) hideKeys(groups []string, a slog.Attr) slog.Attr {
	if len(groups) == 0 && (a.Key == slog.TimeKey || a.Key == slog.LevelKey || a.Key == slog.MessageKey) {
		return a
	}
	switch a.Value.Kind() {
	case slog.KindString, slog.KindAny:
		a.Value = slog.StringValue(t.hide(a.Value.String()))
	}
	return a
}

func (t *logTail) hide(text string) string {
	var b strings.Builder
	last := 0
	for _, m := range withKeys.FindAllStringSubmatchIndex(text, -1) {
		for group := 2; group < len(m)/2; group += 2 {
			if from, to := m[2*group], m[2*group+1]; from >= 0 {
				b.WriteString(text[last:from] + t.mark(text[from:to]))
				last = to
			}
		}
	}
	return b.String() + text[last:]
}

// mark is the same for equal texts.
func (t *logTail) mark(text string) string {
	h := hmac.New(sha256.New, t.salt[:])
	h.Write([]byte(text))
	return fmt.Sprintf("#%x", h.Sum(nil)[:4])
}
