package s3test

import (
	"context"
	"net"
	"net/http"
	"testing"
	"testing/synctest"
)

// pipeListener is a listener without a socket.
type pipeListener chan net.Conn

func (p pipeListener) Close() error   { return nil }
func (p pipeListener) Addr() net.Addr { return &net.TCPAddr{} }
func (p pipeListener) Accept() (net.Conn, error) {
	if c, ok := <-p; ok {
		return c, nil
	}
	return nil, net.ErrClosed
}

// Pipes returns a dial function whose connections all lead to a handler, whatever their address. It is for a test in virtual time.
func Pipes(t *testing.T, h http.Handler) func(ctx context.Context, network, addr string) (net.Conn, error) {
	pipes := make(pipeListener)
	server := &http.Server{Handler: h}
	go func() { _ = server.Serve(pipes) }()
	t.Cleanup(func() {
		synctest.Wait()
		close(pipes)
		_ = server.Close()
	})
	return func(context.Context, string, string) (net.Conn, error) {
		ours, theirs := net.Pipe()
		pipes <- theirs
		return ours, nil
	}
}
