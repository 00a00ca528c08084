package cli

import (
	"fmt"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/units"
)

// Progress shows on a terminal how far a long transfer is. Elsewhere it prints nothing.
type Progress struct {
	Show    output.ProgressFunc // nil: no terminal
	what    string
	text    func(int64) string // for an amount
	started time.Time
	shown   time.Time
	done    int64
	Total   int64 // for Write: about how many bytes there will be, 0 if that is not known
}

// NewProgress returns a progress that counts bytes.
func (a *App) NewProgress(what string) *Progress {
	p := &Progress{what: what, text: units.FormatBytes, started: time.Now()}
	if output.IsTerminal(a.Stderr) {
		p.Show = output.Progress(a.Stderr)
	}
	return p
}

// NewKeyProgress returns a progress that counts keys.
func (a *App) NewKeyProgress(what string) *Progress {
	p := a.NewProgress(what)
	p.text = func(keys int64) string { return fmt.Sprintf("%d keys", keys) }
	return p
}

// Add counts bytes. total is about how many there will be, 0 if that is not known.
func (p *Progress) Add(bytes int, total int64) { p.Set(p.done+int64(bytes), total) }

// Set shows how much is done, at most twice a second.
func (p *Progress) Set(done, total int64) {
	p.done = done
	if p.Show == nil || time.Since(p.shown) < time.Second/2 {
		return
	}
	p.shown = time.Now()
	passed := time.Since(p.started)
	rate := int64(float64(p.done) / passed.Seconds())
	left := ""
	if total > p.done && rate > 0 {
		left = fmt.Sprintf(", %v left", (time.Duration((total-p.done)/rate) * time.Second))
	}
	p.Show(fmt.Sprintf("%s %s, %s/s%s", p.what, p.text(p.done), p.text(rate), left))
}

// End removes the line.
func (p *Progress) End() {
	if p.Show != nil && !p.shown.IsZero() {
		p.Show("")
	}
}

// Write implements io.Writer: it counts the bytes.
func (p *Progress) Write(b []byte) (int, error) {
	p.Add(len(b), p.Total)
	return len(b), nil
}
