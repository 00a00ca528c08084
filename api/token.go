package api

import (
	"fmt"
	"slices"
)

// Token is an access token: what its bearer may do.
type Token struct {
	ID    string `json:"id"`
	Name  string `json:"name"`
	Token string `json:"token,omitempty"` // the token itself; only in the response that creates it

	Read    []string `json:"read"`    // prefixes of the keys and lock names that it may read; "" is every key
	Write   []string `json:"write"`   // and write
	Monitor bool     `json:"monitor"` // metrics and moves
	Admin   bool     `json:"admin"`   // everything

	// Append has prefixes of journals to which it may append, without Read and Write. Unless it has Write too, it cannot give an entry a TTL,
	// or append to a key that ends in "/" and 19 digits, which may be an entry.
	Append []string `json:"append,omitempty"`

	ExpiresInMs int64 `json:"expires_in_ms,omitempty"` // 0: it does not expire
	MaxWork     int64 `json:"max_work,omitempty"`      // units of work a second that each node allows it; 0: no limit

	// Backup allows backups, backups of changes and the reports of archives. A backup contains all keys, whatever Read says.
	Backup bool `json:"backup,omitempty"`
}

// TokenRequest is the body of POST /v1/auth/tokens. No prefix may be empty, so that a variable without a value grants nothing.
type TokenRequest struct {
	Name    string   `json:"name"`
	Read    []string `json:"read,omitempty"`
	Write   []string `json:"write,omitempty"`
	Monitor bool     `json:"monitor,omitempty"`
	Admin   bool     `json:"admin,omitempty"`
	TTL     string   `json:"ttl,omitempty"`      // a Go duration such as "720h"; "" for a token that does not expire
	MaxWork int64    `json:"max_work,omitempty"` // as in Token
	Append  []string `json:"append,omitempty"`   // as in Token
	Backup  bool     `json:"backup,omitempty"`   // as in Token

	// These grant a permission for all keys. The Token then has the prefix "" for it.
	ReadAll   bool `json:"read_all,omitempty"`
	WriteAll  bool `json:"write_all,omitempty"`
	AppendAll bool `json:"append_all,omitempty"`
}

// tokenGrant is one permission of a TokenRequest.
type tokenGrant struct {
	member, allField string
	prefixes         *[]string
	all              *bool
}

func (r *TokenRequest) grants() []tokenGrant {
	return []tokenGrant{
		{"read", "ReadAll", &r.Read, &r.ReadAll},
		{"write", "WriteAll", &r.Write, &r.WriteAll},
		{"append", "AppendAll", &r.Append, &r.AppendAll},
	}
}

// CheckPrefixes returns an *InvalidError if a prefix of r is empty, or stands beside the same permission for all keys.
func (r TokenRequest) CheckPrefixes() error {
	for _, g := range r.grants() {
		if i := slices.Index(*g.prefixes, ""); i >= 0 {
			const detail = `is empty: give a prefix, such as "shop/". To permit all keys, set %s_all (in Go, %s)`
			return &InvalidError{Where: fmt.Sprintf("/%s/%d", g.member, i), Detail: fmt.Sprintf(detail, g.member, g.allField)}
		}
		if *g.all && len(*g.prefixes) > 0 {
			return &InvalidError{Where: "/" + g.member, Detail: "would not limit the token, because " + g.member + "_all is set: leave one out"}
		}
	}
	return nil
}

// AsPrefixes returns r with the prefix "" in place of ReadAll, WriteAll and AppendAll, as a Token has it.
func (r TokenRequest) AsPrefixes() TokenRequest {
	for _, g := range r.grants() {
		if *g.all {
			*g.prefixes = append(slices.Clip(*g.prefixes), "")
			*g.all = false
		}
	}
	return r
}

// TokenLimitPath follows PathTokens and the id of a token in the path of its limit.
const TokenLimitPath = "limit"

// TokenLimit is the body of PUT /v1/auth/tokens/{id}/limit.
type TokenLimit struct {
	MaxWork *int64 `json:"max_work"` // as in Token; it is required, so that a forgotten value removes no limit
}

// Tokens is the response to GET /v1/auth/tokens.
type Tokens struct {
	Tokens []Token `json:"tokens"`
}

// Limits of access tokens.
const (
	MaxTokenNameBytes = 64
	MaxTokenPrefixes  = 64            // read, write and append together
	MaxTokenWork      = 1_000_000_000 // the highest MaxWork
)
