package secret

import (
	"regexp"
	"strings"
)

// credentials matches access tokens, the operator's credential, and lines of secret files.
var credentials = regexp.MustCompile(`(rkv-operator-|rkv-|ringkv-secret-)[A-Za-z0-9_-]{20,}`)

// Redact removes credentials from a text that goes into a log or an error.
func Redact(text string) string {
	if !strings.Contains(text, "kv-") {
		return text
	}
	return credentials.ReplaceAllString(text, "${1}REDACTED")
}
