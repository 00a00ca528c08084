package keyformat

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"strings"
)

// An access token is "rkv-" and 32 random bytes in base64, and from feature level 18 on also "-" and its principal. So a client can tell
// whether a new token has the idempotency keys of the old one, even after the cluster has forgotten the old one. Nobody can choose another
// principal, because the cluster knows a token by the hash of its whole text. The Python client has the same rules in _credentials.py.

const (
	tokenPrefix = "rkv-"
	// OperatorPrefix begins the credentials that are derived from the cluster's secret.
	OperatorPrefix = tokenPrefix + "operator-"

	randomEnd = len(tokenPrefix) + 43

	// TokenIDLength is the length of the ID of a token, which is the beginning of its hash in hex. A principal has the same length.
	TokenIDLength = 16
)

// NewToken returns the text of an access token. principal has 16 digits of hex, or is "" to make the token's ID its principal.
func NewToken(random [32]byte, principal string) string {
	text := tokenPrefix + base64.RawURLEncoding.EncodeToString(random[:])
	if principal == "" {
		return text
	}
	return text + "-" + principal
}

// Principal returns what separates the idempotency keys of a credential from those of others. It is "" for the operator, and without a
// credential. Stored data depends on the result.
func Principal(credential string) string {
	switch {
	case credential == "", strings.HasPrefix(credential, OperatorPrefix):
		return ""
	case len(credential) == randomEnd+1+TokenIDLength && credential[randomEnd] == '-':
		return credential[randomEnd+1:]
	}
	hash := sha256.Sum256([]byte(credential))
	return hex.EncodeToString(hash[:TokenIDLength/2]) // the token's ID
}
