package main

import (
	"bufio"
	"net"
	"net/http"
)

// directTransport is the connections of one client, which writes its requests and reads the answers itself, as a client of pgbench does.
// http.Transport has two more goroutines for each connection, and they take CPU time from the servers. It is not safe for concurrent use.
type directTransport map[string]*directConn

type directConn struct {
	net.Conn
	reader *bufio.Reader
	writer *bufio.Writer
}

// RoundTrip ends at the deadline of the request, but ignores its cancellation. The caller must read the whole answer before the next request.
func (t directTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	addr := req.URL.Host
	if t[addr] == nil {
		conn, err := new(net.Dialer).DialContext(req.Context(), "tcp", addr)
		if err != nil {
			return nil, err
		}
		t[addr] = &directConn{conn, bufio.NewReader(conn), bufio.NewWriter(conn)}
	}
	resp, err := t[addr].exchange(req)
	if err != nil {
		_ = t[addr].Close()
		delete(t, addr)
	}
	return resp, err
}

func (c *directConn) exchange(req *http.Request) (*http.Response, error) {
	deadline, _ := req.Context().Deadline()
	if err := c.SetDeadline(deadline); err != nil {
		return nil, err
	}
	if err := req.Write(c.writer); err != nil {
		return nil, err
	}
	if err := c.writer.Flush(); err != nil {
		return nil, err
	}
	return http.ReadResponse(c.reader, req)
}

// CloseIdleConnections closes all connections.
func (t directTransport) CloseIdleConnections() {
	for _, c := range t {
		_ = c.Close()
	}
	clear(t)
}
