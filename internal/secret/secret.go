// Package secret derives everything that protects a cluster from its secret: the key for gossip, the certificate authorities of the
// nodes and of HTTPS, and the operator's credential. All nodes derive the same from the same secret, so that one file is all that
// has to be copied. The package writes no cryptography of its own.
package secret

import (
	"bytes"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/userfile"
)

const (
	prefix      = "ringkv-secret-"
	secretBytes = 32
	sumBytes    = 4 // of SHA-256, to tell a damaged line
)

// ErrInvalid is returned for text that holds no valid secret.
var ErrInvalid = errors.New("invalid cluster secret")

// Secret is one secret, as it stands on one line of the file. It is immutable.
type Secret struct {
	key [secretBytes]byte
}

// New draws a random secret.
func New() Secret {
	var s Secret
	_, _ = rand.Read(s.key[:]) // never fails
	return s
}

// Line returns the secret as a line of the file, without the line's end.
func (s Secret) Line() string {
	sum := sha256.Sum256(s.key[:])
	return prefix + base64.RawURLEncoding.EncodeToString(append(bytes.Clone(s.key[:]), sum[:sumBytes]...))
}

// ID identifies the secret without revealing it, in logs, names of certificates, and the steps of a rotation.
func (s Secret) ID() string { return hex.EncodeToString(s.derive("id", 4)) }

// IDs returns the IDs of secrets, in their order.
func IDs(secrets []Secret) []string {
	ids := make([]string, len(secrets))
	for i, s := range secrets {
		ids[i] = s.ID()
	}
	return ids
}

// GossipKey returns the key that encrypts gossip.
func (s Secret) GossipKey() []byte { return s.derive("gossip", 32) }

// Operator returns the credential that has all rights.
func (s Secret) Operator() string {
	return keyformat.OperatorPrefix + base64.RawURLEncoding.EncodeToString(s.derive("operator", 32))
}

// derive returns n bytes for one purpose. A purpose has the same bytes in every later build.
func (s Secret) derive(purpose string, n int) []byte {
	b, err := hkdf.Key(sha256.New, s.key[:], nil, "ringkv/"+purpose, n)
	if err != nil {
		panic(fmt.Sprintf("derive %d bytes: %v", n, err)) // only for lengths that nobody asks for
	}
	return b
}

// Parse returns the secrets of a file, one for each line. The first one signs, all are accepted. Blank lines and lines that begin
// with # are ignored. Errors: ErrInvalid with the number of the line, never with its text.
func Parse(text []byte) ([]Secret, error) {
	lines, err := userfile.Lines(text)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	var all []Secret
	for i, line := range lines {
		n := i + 1
		if line == "" || line[0] == '#' {
			continue
		}
		s, err := parseLine(line)
		if err != nil {
			return nil, fmt.Errorf("line %d: %w", n, err)
		}
		if slices.Contains(all, s) {
			return nil, fmt.Errorf("line %d: %w: it repeats an earlier line", n, ErrInvalid)
		}
		all = append(all, s)
	}
	if len(all) == 0 {
		return nil, fmt.Errorf("%w: the file is empty", ErrInvalid)
	}
	return all, nil
}

func parseLine(line string) (Secret, error) {
	text, ok := strings.CutPrefix(line, prefix)
	if !ok {
		return Secret{}, fmt.Errorf("%w: it does not begin with %q, as what `ringkv secret` writes does", ErrInvalid, prefix)
	}
	b, err := base64.RawURLEncoding.DecodeString(text)
	if err != nil || len(b) != secretBytes+sumBytes {
		return Secret{}, fmt.Errorf("%w: it is cut off or was changed: copy the file again", ErrInvalid)
	}
	s := Secret{key: [secretBytes]byte(b)}
	if sum := sha256.Sum256(s.key[:]); !bytes.Equal(sum[:sumBytes], b[secretBytes:]) {
		return Secret{}, fmt.Errorf("%w: it was changed: copy the file again", ErrInvalid)
	}
	return s, nil
}
