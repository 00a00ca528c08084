package transport

import (
	"crypto/tls"
	"crypto/x509"
	"maps"
	"slices"

	"go.etcd.io/raft/v3/raftpb"

	"github.com/ringkv/ringkv/ring"
)

// InboundCertificates returns the certificates that a peer has shown for its open streams, also for replaced ones.
func (t *Transport) InboundCertificates(id ring.NodeID) (certs []*x509.Certificate) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, in := range append(slices.Collect(maps.Keys(t.replaced)), t.inbound[id]) {
		if in != nil && in.from == id {
			certs = append(certs, in.conn.Conn.(*tls.Conn).ConnectionState().PeerCertificates[0])
		}
	}
	return certs
}

// PeerCertificate returns the certificate that a peer has shown for the current stream to it.
func (t *Transport) PeerCertificate(id ring.NodeID) *x509.Certificate {
	conn := (*t.peers.Load())[id].conn.Load()
	if conn == nil { // not connected yet
		return nil
	}
	return conn.Conn.(*tls.Conn).ConnectionState().PeerCertificates[0]
}

// SendRaft queues one message and flushes it.
func (t *Transport) SendRaft(to ring.NodeID, group uint16, m *raftpb.Message) bool {
	defer t.Flush()
	return t.QueueRaft(to, group, m)
}
