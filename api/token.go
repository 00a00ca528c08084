package api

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

// TokenRequest is the body of POST /v1/auth/tokens.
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
