package transport

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"strings"
)

// explainRefusal returns err as a refusal with its remedy if one of the nodes does not trust the other one.
func explainRefusal(err error) error {
	var alert *net.OpError
	reason := ""
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)):
		reason = "the other node has another secret: all nodes need the same --secret-file"
	case errors.As(err, new(tls.RecordHeaderError)):
		reason = "the other node does not use TLS: start it with the same --secret-file"
	case errors.As(err, &alert) && alert.Op == "remote error": // crypto/tls has no type for alerts
		reason = "the other node does not trust this one's certificate (" + alert.Err.Error() + "): add this node's secret to its --secret-file"
	case strings.Contains(err.Error(), "HTTP request to an HTTPS server"): // the text of net/http
		reason = "the other node is secured: start this node with the same --secret-file"
	default:
		return err
	}
	return &refusedError{reason: reason}
}
