package server

import "github.com/ringkv/ringkv/internal/secret"

// redact removes credentials from a text that goes into a log or an error. They get there if a client sends one in the wrong place, such
// as the path or the query of a URL.
func redact(text string) string { return secret.Redact(text) }
