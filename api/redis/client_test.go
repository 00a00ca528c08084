//go:build unix

package redis_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"testing"
)

// reply is a reply as it was sent.
type reply struct {
	kind  byte
	text  string
	elems []reply
}

// String returns a short form, such as +OK, :1, "text", nil or *[:1 nil].
func (r reply) String() string {
	switch {
	case r.kind == '_', r.text == "-1" && r.kind == '*', r.kind == 0:
		return "nil"
	case r.kind == '$':
		return `"` + r.text + `"`
	case strings.IndexByte("*~%", r.kind) >= 0:
		return fmt.Sprintf("%c%v", r.kind, r.elems)
	}
	return string(r.kind) + r.text
}

// client shares no code with the port.
type client struct {
	t *testing.T
	net.Conn
	in *bufio.Reader
}

func newClient(t *testing.T, sock net.Conn) *client {
	t.Cleanup(func() { _ = sock.Close() })
	return &client{t, sock, bufio.NewReader(sock)}
}

// words splits a command at spaces. A script follows the command behind a bar: "EVAL 1 a | return 1".
func words(command string) []string {
	command, script, ok := strings.Cut(command, " | ")
	args := strings.Split(command, " ")
	if ok {
		return append([]string{args[0], script}, args[1:]...)
	}
	return args
}

func encode(args ...string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "*%d\r\n", len(args))
	for _, arg := range args {
		fmt.Fprintf(&b, "$%d\r\n%s\r\n", len(arg), arg)
	}
	return b.String()
}

func (c *client) write(text string) {
	c.t.Helper()
	if _, err := io.WriteString(c, text); err != nil {
		c.t.Errorf("write: %v", err)
	}
}

// send sends commands in one write.
func (c *client) send(commands ...string) {
	c.t.Helper()
	var all strings.Builder
	for _, command := range commands {
		all.WriteString(encode(words(command)...))
	}
	c.write(all.String())
}

// read returns the next reply, or one of kind ! if the connection has ended.
func (c *client) read() reply {
	line, err := c.in.ReadString('\n')
	if err != nil {
		return reply{kind: '!', text: "closed"}
	}
	r := reply{kind: line[0], text: strings.TrimSuffix(line[1:], "\r\n")}
	n, _ := strconv.Atoi(r.text)
	switch r.kind {
	case '$', '=':
		if n < 0 {
			return reply{}
		}
		text := make([]byte, n+2)
		if _, err := io.ReadFull(c.in, text); err != nil {
			return reply{kind: '!', text: "closed"}
		}
		r.text = string(text[:n])
	case '%':
		n *= 2
		fallthrough
	case '*', '~':
		for range n {
			r.elems = append(r.elems, c.read())
		}
	}
	return r
}

func (c *client) do(command string) reply {
	c.t.Helper()
	c.send(command)
	return c.read()
}

// expect reads a reply. A want that ends in … stands for all that begin so.
func (c *client) expect(command, want string) {
	c.t.Helper()
	got := c.read().String()
	if prefix, open := strings.CutSuffix(want, "…"); got != want && (!open || !strings.HasPrefix(got, prefix)) {
		c.t.Errorf("%.100s: got %.300s, want %.300s", command, got, want)
	}
}

// run sends commands one by one. Each line is a command, an arrow and its reply.
func (c *client) run(lines ...string) {
	c.t.Helper()
	for _, line := range lines {
		c.pipeline(line)
	}
}

// pipeline is run for commands that are sent at once.
func (c *client) pipeline(lines ...string) {
	c.t.Helper()
	commands, wants := make([]string, len(lines)), make([]string, len(lines))
	for i, line := range lines {
		commands[i], wants[i], _ = strings.Cut(line, " → ")
	}
	c.send(commands...)
	for i := range lines {
		c.expect(commands[i], wants[i])
	}
}
