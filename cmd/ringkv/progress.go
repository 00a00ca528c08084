package main

import (
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// progress shows on a terminal how far a long transfer is. Elsewhere it prints nothing.
type progress struct {
	show    output.ProgressFunc // nil: no terminal
	what    string
	text    func(int64) string // for an amount
	started time.Time
	shown   time.Time
	done    int64
	total   int64 // for Write: about how many bytes there will be, 0 if that is not known
}

// newProgress returns a progress that counts bytes.
func (a *App) newProgress(what string) *progress {
	p := &progress{what: what, text: size, started: time.Now()}
	if output.IsTerminal(a.stderr) {
		p.show = output.Progress(a.stderr)
	}
	return p
}

// newKeyProgress returns a progress that counts keys.
func (a *App) newKeyProgress(what string) *progress {
	p := a.newProgress(what)
	p.text = func(keys int64) string { return fmt.Sprintf("%d keys", keys) }
	return p
}

// add counts bytes. total is about how many there will be, 0 if that is not known.
func (p *progress) add(bytes int, total int64) { p.set(p.done+int64(bytes), total) }

// set shows how much is done, at most twice a second.
func (p *progress) set(done, total int64) {
	p.done = done
	if p.show == nil || time.Since(p.shown) < time.Second/2 {
		return
	}
	p.shown = time.Now()
	passed := time.Since(p.started)
	rate := int64(float64(p.done) / passed.Seconds())
	left := ""
	if total > p.done && rate > 0 {
		left = fmt.Sprintf(", %v left", (time.Duration((total-p.done)/rate) * time.Second))
	}
	p.show(fmt.Sprintf("%s %s, %s/s%s", p.what, p.text(p.done), p.text(rate), left))
}

// end removes the line.
func (p *progress) end() {
	if p.show != nil && !p.shown.IsZero() {
		p.show("")
	}
}

// Write implements io.Writer: it counts the bytes.
func (p *progress) Write(b []byte) (int, error) {
	p.add(len(b), p.total)
	return len(b), nil
}
