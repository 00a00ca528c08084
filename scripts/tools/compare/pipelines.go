package main

import (
	"bufio"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"strconv"
	"time"
)

// pipelineTimeout is the default of go-redis.
const pipelineTimeout = 5 * time.Second

// pipelinePort sends pipelines to the Redis port of one node. It encodes them by hand, because the clients share the cores with the
// nodes, and pay for refused pipelines too.
type pipelinePort struct {
	addr, token string
	dialer      tls.Dialer
	idle        chan *pipelineConn
}

type pipelineConn struct {
	net.Conn
	replies *bufio.Reader
}

// refusedError is an error reply. Its connection remains usable.
type refusedError string

func (e refusedError) Error() string { return string(e) }

func newPipelinePort(addr, token string, cfg *tls.Config, clients int) *pipelinePort {
	return &pipelinePort{addr: addr, token: token, dialer: tls.Dialer{Config: cfg}, idle: make(chan *pipelineConn, clients)}
}

func (p *pipelinePort) close() {
	for len(p.idle) > 0 {
		_ = (<-p.idle).Close()
	}
}

// send sends n encoded commands whose replies are single lines, and reads all of these. It returns the first error.
func (p *pipelinePort) send(ctx context.Context, commands []byte, n int) error {
	c, err := p.connect(ctx)
	if err != nil {
		return err
	}
	err = c.exchange(commands, n)
	if _, refused := errors.AsType[refusedError](err); err != nil && !refused {
		_ = c.Close()
		return err
	}
	p.idle <- c // each client has at most one connection, so there is room
	return err
}

func (p *pipelinePort) connect(ctx context.Context) (*pipelineConn, error) {
	select {
	case c := <-p.idle:
		return c, nil
	default:
	}
	ctx, cancel := context.WithTimeout(ctx, pipelineTimeout)
	defer cancel()
	sock, err := p.dialer.DialContext(ctx, "tcp", p.addr)
	if err != nil {
		return nil, err
	}
	c := &pipelineConn{sock, bufio.NewReader(sock)}
	if err := c.exchange(appendCommand(nil, []byte("AUTH"), []byte(p.token)), 1); err != nil {
		_ = c.Close()
		return nil, err
	}
	return c, nil
}

func (c *pipelineConn) exchange(commands []byte, n int) (refusal error) {
	if err := c.SetDeadline(time.Now().Add(pipelineTimeout)); err != nil {
		return err
	}
	if _, err := c.Write(commands); err != nil {
		return err
	}
	for range n {
		line, err := c.replies.ReadSlice('\n')
		if err != nil {
			return err
		}
		if line[0] != '+' && refusal == nil {
			refusal = refusedError(bytes.TrimSpace(line[1:]))
		}
	}
	return refusal
}

func appendCommand(dst []byte, args ...[]byte) []byte {
	dst = appendLength(dst, '*', len(args))
	for _, arg := range args {
		dst = appendLength(dst, '$', len(arg))
		dst = append(dst, arg...)
		dst = append(dst, "\r\n"...)
	}
	return dst
}

func appendLength(dst []byte, kind byte, n int) []byte {
	dst = strconv.AppendInt(append(dst, kind), int64(n), 10)
	return append(dst, "\r\n"...)
}
