package resp

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"slices"
)

const (
	// maxLength is the largest length that a client may announce. Anything longer is taken for broken framing.
	maxLength = 512 << 20
	// argOverhead is what an argument takes in memory beside its bytes: its slice, in a list that doubles.
	argOverhead = 64
	// maxName is the longest name of a command that is read without Limits.Take. So MULTI, WATCH and EXEC are known when memory is short.
	maxName = 16

	smallBuffer = 4 << 10
	largeBuffer = 16 << 10
)

// ErrProtocol is returned for input that is no command. Nothing can be read after it.
var ErrProtocol = errors.New("Protocol error") //nolint:staticcheck // clients know this text

// Limits bound one command.
type Limits struct {
	Arg     int // bytes of an argument
	Command int // bytes of all arguments
	Args    int // their number
	// Take is called with the memory for an argument before that is allocated. After an error the command is skipped.
	Take func(bytes int64) error
}

// TooLargeError says which of the Limits a command exceeds.
type TooLargeError struct {
	What  string
	Limit int
}

func (e *TooLargeError) Error() string { return fmt.Sprintf(e.What, e.Limit) }

// Command is a request of a client.
type Command struct {
	// Args are the name and the arguments. They belong to the caller. An empty line or array has none.
	Args [][]byte
	// Skipped is a *TooLargeError or the error of Limits.Take. Args then has at most the name.
	Skipped error
	// Bytes is the length of all arguments, and Memory what Limits.Take has granted for them.
	Bytes  int
	Memory int64
}

// Reader reads commands.
type Reader struct {
	source io.Reader
	in     *bufio.Reader
}

// NewReader returns a Reader with a small buffer.
func NewReader(source io.Reader) *Reader {
	return &Reader{source, bufio.NewReaderSize(source, smallBuffer)}
}

// Grow enlarges the buffer, so that more and larger commands of a pipeline can be Ready. It does not read from the source.
func (r *Reader) Grow() {
	if r.in.Size() >= largeBuffer {
		return
	}
	unread, _ := r.in.Peek(r.in.Buffered())
	r.in = bufio.NewReaderSize(io.MultiReader(bytes.NewReader(unread), r.source), largeBuffer)
	_, _ = r.in.Peek(len(unread))
}

// Await waits for the first byte of a command. It may be called again after a timeout.
func (r *Reader) Await() error {
	_, err := r.in.Peek(1)
	return err
}

// Partial reports whether a Reader that is not Ready has the beginning of a command, and room for more.
func (r *Reader) Partial() bool { return r.in.Buffered() > 0 && r.in.Buffered() < r.in.Size() }

// Full reports whether a Reader that is not Ready has the beginning of a command that is larger than its buffer.
func (r *Reader) Full() bool { return r.in.Buffered() == r.in.Size() }

// Fill reads from the source once. It drops an error: a timeout does no harm, and the next Read meets any other again.
func (r *Reader) Fill() { _, _ = r.in.Peek(r.in.Buffered() + 1) }

// Ready reports whether Read will return without reading from the source.
func (r *Reader) Ready() bool {
	b, _ := r.in.Peek(r.in.Buffered())
	line, b, whole := bytes.Cut(b, []byte("\n"))
	if !whole || len(line) == 0 || line[0] != '*' {
		return whole
	}
	for args, _ := parseLength(line[1:]); args > 0; args-- {
		if line, b, whole = bytes.Cut(b, []byte("\n")); !whole || len(line) == 0 {
			return whole
		}
		n, _ := parseLength(line[1:])
		if n < 0 || n+2 > len(b) {
			return false
		}
		b = b[n+2:]
	}
	return true
}

// Read reads one command. Errors: ErrProtocol, and those of the source.
func (r *Reader) Read(limits *Limits) (Command, error) {
	first, err := r.in.Peek(1)
	if err != nil {
		return Command{}, err
	}
	if first[0] != '*' {
		return r.readPlain(first[0], limits)
	}
	args, err := r.readLength('*', "invalid multibulk length")
	if err != nil || args <= 0 {
		return Command{}, err
	}
	c := Command{Args: make([][]byte, 0, min(args, 8))}
	for range args {
		if err := r.readArg(&c, limits); err != nil {
			return Command{}, err
		}
	}
	return c, nil
}

func (r *Reader) readArg(c *Command, limits *Limits) error {
	n, err := r.readLength('$', "invalid bulk length")
	if err != nil {
		return err
	}
	if n < 0 {
		return fmt.Errorf("%w: invalid bulk length", ErrProtocol)
	}
	if c.admit(n, limits) {
		arg := make([]byte, n)
		c.Args = append(c.Args, arg)
		_, err = io.ReadFull(r.in, arg)
	} else {
		_, err = r.in.Discard(n)
	}
	if err != nil {
		return err
	}
	end, err := r.in.Peek(2)
	if err != nil {
		return err
	}
	if string(end) != "\r\n" {
		return fmt.Errorf("%w: an argument is longer than its length says", ErrProtocol)
	}
	_, err = r.in.Discard(2)
	return err
}

// admit reports whether c may have one more argument of n bytes. Otherwise c is skipped.
func (c *Command) admit(n int, limits *Limits) bool {
	switch {
	case c.Skipped != nil:
		return false
	case n > limits.Arg:
		c.Skipped = &TooLargeError{"an argument is larger than %d bytes", limits.Arg}
	case c.Bytes+n > limits.Command:
		c.Skipped = &TooLargeError{"the command is larger than %d bytes", limits.Command}
	case len(c.Args) >= limits.Args:
		c.Skipped = &TooLargeError{"the command has more than %d arguments", limits.Args}
	case len(c.Args) == 0 && n <= maxName:
		c.Bytes = n
		return true
	default:
		c.Skipped = limits.Take(int64(n) + argOverhead)
	}
	if c.Skipped != nil {
		c.Args = slices.Clone(c.Args[:min(len(c.Args), 1)])
		return false
	}
	c.Bytes += n
	c.Memory += int64(n) + argOverhead
	return true
}

// readLength reads a line of the given type with a number. invalid is the text of the error if it has none.
func (r *Reader) readLength(kind byte, invalid string) (int, error) {
	line, err := r.readLine()
	if err != nil {
		return 0, err
	}
	if line[0] != kind {
		return 0, fmt.Errorf("%w: expected '%c', got %q", ErrProtocol, kind, line[0])
	}
	n, ok := parseLength(line[1 : len(line)-1])
	if !ok {
		return 0, fmt.Errorf("%w: %s", ErrProtocol, invalid)
	}
	return n, nil
}

// readLine returns a line with its line feed. It is valid until the next read.
func (r *Reader) readLine() ([]byte, error) {
	line, err := r.in.ReadSlice('\n')
	if errors.Is(err, bufio.ErrBufferFull) {
		err = fmt.Errorf("%w: a line is too long", ErrProtocol)
	}
	return line, err
}

// parseLength parses a number up to maxLength, which a carriage return follows.
func parseLength(text []byte) (int, bool) {
	text, ok := bytes.CutSuffix(text, []byte("\r"))
	if !ok {
		return 0, false
	}
	n, ok := ParseInt(text)
	if !ok || n > maxLength {
		return 0, false
	}
	return int(max(n, -1)), true
}

var errPlainText = fmt.Errorf("%w: only PING, INFO, AUTH and QUIT may be sent as plain text; use a Redis client", ErrProtocol)

// readPlain reads a line of plain text, as health checks send it. It refuses all other commands, because a web page can make a browser
// post lines to the port.
func (r *Reader) readPlain(first byte, limits *Limits) (Command, error) {
	if bytes.IndexByte([]byte("\r\n\t PpIiAaQq"), first) < 0 { // a TLS client would wait for an answer before it sends a line end
		return Command{}, errPlainText
	}
	line, err := r.readLine()
	if err != nil {
		return Command{}, err
	}
	var c Command
	for word := range bytes.FieldsSeq(line) {
		if c.Args == nil && c.Skipped == nil && !slices.ContainsFunc([]string{"ping", "info", "auth", "quit"}, func(name string) bool { return Is(word, name) }) {
			return Command{}, errPlainText
		}
		if c.admit(len(word), limits) {
			c.Args = append(c.Args, bytes.Clone(word))
		}
	}
	return c, nil
}
