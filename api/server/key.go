package server

import (
	"net/http"
	"net/url"

	"github.com/ringkv/ringkv/api"
)

// keyOf returns the key after prefix in the path. The key is decoded once, and copied to a buffer with capacity for
// extra more bytes. Errors: *api.InvalidError if it is empty, *api.LimitError if it is too long.
//
// net/http has decoded the path once, without cleaning it. The router has matched the escaped path, so prefix has no
// escapes and the same length in u.Path.
func keyOf(u *url.URL, prefix string, extra int) ([]byte, error) {
	key := u.Path[len(prefix):]
	if err := checkKey("key", len(key)); err != nil {
		return nil, err
	}
	return append(make([]byte, 0, len(key)+extra), key...), nil
}

// checkKey checks the length of a key. where names the key in errors.
func checkKey(where string, length int) error {
	if length == 0 {
		return &api.InvalidError{Where: where, Detail: "must be 1 to 1024 bytes long"}
	}
	return checkLimit(where, length, api.MaxKeyBytes)
}

// checkLimit returns an *api.LimitError if actual exceeds limit.
func checkLimit(what string, actual, limit int) error {
	if actual > limit {
		return &api.LimitError{What: what, Limit: int64(limit), Actual: int64(actual)}
	}
	return nil
}

// permittedKey is keyOf for a key that the sender of r must have a right to, which may checks.
func permittedKey(r *http.Request, prefix string, extra int, may func(*http.Request, []byte) error) ([]byte, error) {
	key, err := keyOf(r.URL, prefix, extra)
	if err != nil {
		return nil, err
	}
	return key, may(r, key)
}
