package serve

import (
	"errors"
	"fmt"
	"io"
	"log/slog"
	"strings"
	"testing"
)

// TestLogTailHidesKeys logs keys in all the places where nodes log them.
func TestLogTailHidesKeys(t *testing.T) {
	tail, log := newLogTail(slog.New(slog.NewTextHandler(io.Discard, nil)), slog.LevelInfo)
	log.Error("request failed", "method", "PUT", "path", "/v1/kv/planted%2Fone?ttl=3s", "err", errors.New(`the token lacks the permission "write" for "planted \"two\""`))
	log.Error("request failed", "path", "/v1/locks/planted-three")
	log.With("path", "/v1/kv?prefix=planted&limit=3").Error("request failed", "partition", 7)
	log.Warn("badger", "text", fmt.Sprintf("checksum of the value of key %x", "planted"))
	log.Debug("not logged")
	log.Error("request failed", "path", "/v1/kv/planted%2Fone")
	lines := tail.Lines()
	all := strings.Join(lines, "\n")
	if len(lines) != 5 || strings.Contains(all, "planted") || strings.Contains(all, fmt.Sprintf("%x", "planted")) {
		t.Errorf("%d lines:\n%s", len(lines), all)
	}
	for _, want := range []string{"?ttl=3s", "partition=7", "&limit=3", "the token lacks the permission", "/v1/locks/#"} {
		if !strings.Contains(all, want) {
			t.Errorf("no %q in\n%s", want, all)
		}
	}
	path := func(line string) string {
		_, after, _ := strings.Cut(line, "/v1/kv/")
		return after[:len("#01234567")]
	}
	if path(lines[0]) != path(lines[4]) {
		t.Errorf("the same key has two marks:\n%s", all)
	}
}

func TestLogTailIsBounded(t *testing.T) {
	tail, log := newLogTail(slog.New(slog.NewTextHandler(io.Discard, nil)), slog.LevelInfo)
	for i := range 10_000 {
		log.Info("line", "i", i, "text", strings.Repeat("x", 500))
	}
	lines := tail.Lines()
	if size := len(strings.Join(lines, "")); size > maxTail || size < maxTail/2 || !strings.Contains(lines[len(lines)-1], "i=9999") {
		t.Errorf("%d lines of %d bytes", len(lines), size)
	}
}
