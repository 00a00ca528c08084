package conns

import (
	"errors"
	"net"
	"os"
)

// IsReset reports whether the peer's host has reset the connection, as it does for bytes that a closed socket has not read. It finds that
// out by an empty write, so it waits for other writes. It is false for nil, and for a connection that is no stream socket.
func (c *Open) IsReset() bool {
	if c == nil {
		return false
	}
	if _, isSocket := c.Conn.(interface{ CloseWrite() error }); !isSocket { // an empty write to a net.Pipe blocks
		return false
	}
	_, err := c.Conn.Write(nil)
	return err != nil && !errors.Is(err, net.ErrClosed) && !errors.Is(err, os.ErrDeadlineExceeded)
}
