package meta

// TokenPrefix begins the keys of access tokens in the metadata partition. The hash of the token follows, in hex. The TTL of the key is
// that of the token.
const TokenPrefix = "token/"

// Token is the name and the rights of an access token. Package cluster stores them together with the token's end by the wall clock.
type Token struct {
	Name    string   `json:"name"`
	Read    []string `json:"read,omitempty"`   // prefixes of keys
	Write   []string `json:"write,omitempty"`  // prefixes of keys
	Append  []string `json:"append,omitempty"` // prefixes of journals
	Monitor bool     `json:"monitor,omitempty"`
	Admin   bool     `json:"admin,omitempty"`
	MaxWork int64    `json:"max_work,omitempty"` // units of work a second at each node, 0 for no limit
	Backup  bool     `json:"backup,omitempty"`

	// Principal repeats the principal that the token itself contains, so that its successors can inherit it. It is "" if the token contains
	// none; then its ID is its principal. See keyformat.Principal.
	Principal string `json:"principal,omitempty"`
}
