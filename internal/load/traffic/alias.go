package traffic

import (
	"slices"
	"strings"
)

// A Board tells at most maxAliases aliases apart, and maxAliasesEach of one token or address. Work under further aliases counts for the
// token or address. So a client that names each connection differently neither hides its work in small rows nor pushes out other clients.
const (
	maxAliases     = maxClients / 2
	maxAliasesEach = 32
)

// CleanAlias cuts the name that a client gives itself to limit bytes, and replaces all but visible ASCII characters by "?". The result is
// safe for terminals and logs.
func CleanAlias(name string, limit int) string {
	return strings.Map(func(r rune) rune {
		if r <= ' ' || r > '~' {
			return '?'
		}
		return r
	}, name[:min(len(name), limit)])
}

// aliases are those that a Board has seen within its window. The zero value is empty.
type aliases struct {
	byClient map[string][]aliasRow // by Sender.Name
	count    int
}

type aliasRow struct {
	alias  string
	name   string // in a Tally
	second int64  // of its last use
}

// row returns the name in a Tally for a client with an alias. Nodes of all builds treat these names as opaque text, so a node of 0.5.0
// sums and shows them too.
func (a *aliases) row(client, alias string, second int64) string {
	rows := a.byClient[client]
	for i := range rows {
		if rows[i].alias == alias {
			rows[i].second = second
			return rows[i].name
		}
	}
	if a.count >= maxAliases || len(rows) >= maxAliasesEach {
		return client
	}
	if a.byClient == nil {
		a.byClient = make(map[string][]aliasRow)
	}
	row := aliasRow{strings.Clone(alias), client + " (" + alias + ")", second} // alias may be a part of a long header
	a.byClient[client] = append(rows, row)
	a.count++
	return row.name
}

// forget removes the aliases that were last used in this second or earlier.
func (a *aliases) forget(second int64) {
	for client, rows := range a.byClient {
		kept := slices.DeleteFunc(rows, func(r aliasRow) bool { return r.second <= second })
		a.count -= len(rows) - len(kept)
		if len(kept) == 0 {
			delete(a.byClient, client)
		} else {
			a.byClient[client] = kept
		}
	}
}
