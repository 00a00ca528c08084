package opscmd

import (
	"bytes"
	"context"
	"fmt"
	"regexp"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/internal/units"
)

func healthText(h *api.Health) string {
	var b bytes.Buffer
	if len(h.Problems) == 0 {
		writeFolded(&b, "", h.Summary)
		writeFolded(&b, "", h.Effect)
	}
	for i := range h.Problems {
		p := &h.Problems[i]
		writeFolded(&b, "", fmt.Sprintf("%s: %s", p.State, p.Summary))
		writeFolded(&b, "  ", p.Effect)
		for j, s := range p.Steps {
			if s.Action != "" {
				s.Text += " (ringkv " + s.Action + ")"
			}
			writeFolded(&b, fmt.Sprintf("  %d. ", j+1), s.Text)
		}
	}
	return b.String()
}

// unbreakable matches a word, or a whole command in quotes or parentheses. An operator who copies one line of a folded command would run
// another command, such as "ringkv suspend" instead of "ringkv suspend --undo".
var unbreakable = regexp.MustCompile(`\S*"ringkv [^"]*"\S*|\(ringkv [^)]*\)\S*|\S+`)

// writeFolded writes a paragraph of lines of up to output.Width characters. The first one begins with head, the others are indented.
// A command that is longer than that gets a line of its own.
func writeFolded(b *bytes.Buffer, head, text string) {
	line := head
	for _, word := range unbreakable.FindAllString(text, -1) {
		if len(line)+len(word) >= output.Width && strings.TrimSpace(line) != "" {
			b.WriteString(strings.TrimRight(output.Escape(line), " ") + "\n")
			line = strings.Repeat(" ", len(head))
		}
		line += word + " "
	}
	if strings.TrimSpace(line) != "" {
		b.WriteString(strings.TrimRight(output.Escape(line), " ") + "\n")
	}
}

// watchInterval is the time between two looks at the cluster.
const watchInterval = time.Second

// maxShownMoves is how many moves status --watch shows.
const maxShownMoves = 20

// watchStatus shows problems and moves until ctx ends. A terminal shows the present ones only; elsewhere each change follows the one
// before.
func (a *app) watchStatus(ctx context.Context, c *client.Client, timeout time.Duration) error {
	return a.refresh(ctx, timeout, func(ctx context.Context) (string, error) { return statusText(ctx, c) })
}

// refresh shows what look returns, every second until ctx ends. Only an error of the first look ends it.
func (a *app) refresh(ctx context.Context, timeout time.Duration, look func(context.Context) (string, error)) error {
	last := ""
	for ctx.Err() == nil {
		limited, cancel := context.WithTimeout(ctx, timeout)
		text, err := look(limited)
		cancel()
		if err != nil && ctx.Err() == nil { // for example during an election
			if last == "" {
				return err
			}
			text = fmt.Sprintf("no answer: %s\n", output.Escape(err.Error()))
		}
		if err := a.showStatus(text, last); err != nil {
			return err
		}
		last = text
		routine.Sleep(ctx, watchInterval)
	}
	return nil
}

// showStatus shows a text in place of the last one, or below it if the output is no terminal. An interrupted look has no text.
func (a *app) showStatus(text, last string) (err error) {
	switch {
	case text == "":
	case output.IsTerminal(a.Stdout):
		_, err = fmt.Fprintf(output.Unguarded(a.Stdout), "\x1b[H\x1b[2J%s", text)
	case text != last:
		_, err = fmt.Fprintf(a.Stdout, "%s\n", text)
	}
	return err
}

// statusText describes problems and moves.
func statusText(ctx context.Context, c *client.Client) (string, error) {
	h, err := c.Health(ctx)
	if err != nil {
		return "", err
	}
	text := healthText(&h)
	if moves, err := c.Moves(ctx); err == nil && len(moves) > 0 { // without a majority of the metadata group nothing moves
		text += fmt.Sprintf("\n%s to move\n%s", cli.Counted(len(moves), "partition"), cli.Table("", moves[:min(len(moves), maxShownMoves)], moveText))
	}
	return text, nil
}

// moveText is a line of a table: partition, receiver, step and progress.
func moveText(m *api.Move) string {
	to, progress := m.ToNode, ""
	if to == "" {
		to = strings.Join(m.To, " ")
	}
	if m.BytesPerSecond > 0 {
		progress = fmt.Sprintf("%s of %s, %s/s",
			units.FormatBytes(m.BytesDone), units.FormatBytes(m.Bytes), units.FormatBytes(m.BytesPerSecond))
	}
	if m.WaitsFor != "" {
		progress = "for " + m.WaitsFor
	}
	return fmt.Sprintf("%d\tto %s\t%s\t%s", m.Partition, output.Escape(to), output.Escape(m.Step), output.Escape(progress))
}
