package transport

import (
	"crypto/tls"
	"net"
	"sync"
)

// recordBuffer lies between a TLS connection and its socket. A tls.Conn writes each record of up to 16 KiB with a system call that may
// block. For a stream, the buffer collects the records instead, and the outbox writes them to the socket like frames without TLS.
type recordBuffer struct {
	net.Conn // the socket

	mu         sync.Mutex // guards the fields below
	collecting bool
	records    []byte
	taken      []byte // the result of the last take
}

// Write implements net.Conn.
func (b *recordBuffer) Write(p []byte) (int, error) {
	b.mu.Lock()
	if !b.collecting {
		b.mu.Unlock()
		return b.Conn.Write(p)
	}
	defer b.mu.Unlock()
	b.records = append(b.records, p...)
	return len(p), nil
}

// collect makes later writes stay in the buffer.
func (b *recordBuffer) collect() {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.collecting = true
}

// take removes and returns the records. The next call overwrites them. The reader of a tls.Conn may add records at any time.
func (b *recordBuffer) take() []byte {
	b.mu.Lock()
	defer b.mu.Unlock()
	free := b.taken[:0]
	if cap(free) > maxSpare {
		free = nil
	}
	b.records, b.taken = free, b.records
	return b.taken
}

// recordListener puts a recordBuffer below each accepted connection.
type recordListener struct{ net.Listener }

// Accept implements net.Listener.
func (l recordListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return &recordBuffer{Conn: conn}, nil
}

// encrypter encrypts the frames of one stream.
type encrypter struct {
	conn *tls.Conn
	out  *recordBuffer // below conn
}

// encrypt returns the records for both frames, either of which may be nil. The next call overwrites them.
func (e *encrypter) encrypt(urgent, frame []byte) ([]byte, error) {
	for _, f := range [...][]byte{urgent, frame} {
		if len(f) == 0 {
			continue
		}
		if _, err := e.conn.Write(f); err != nil {
			return nil, err
		}
	}
	return e.out.take(), nil
}

// splitTLS returns the socket of a stream and what encrypts its frames, which is nil without TLS. From then on, nothing else may write to
// conn. While a cluster turns TLS on or off, accepted connections have no recordBuffer: they are returned as they are.
func splitTLS(conn net.Conn) (socket net.Conn, e *encrypter) {
	if stream, ok := conn.(*streamConn); ok {
		conn = stream.Conn
	}
	secured, ok := conn.(*tls.Conn)
	if !ok {
		return conn, nil
	}
	out, ok := secured.NetConn().(*recordBuffer)
	if !ok {
		return conn, nil
	}
	out.collect()
	return out.Conn, &encrypter{secured, out}
}
