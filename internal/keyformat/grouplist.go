package keyformat

import (
	"fmt"
	"strings"
	"time"
)

// definitionSuffix ends the key of every Definition. Nodes index the keys that end so, and thereby find all groups.
const definitionSuffix = "/" + GroupJournals

// DefaultMaxLag is the lag beyond which a group is behind, unless its workers report another limit.
const DefaultMaxLag = 5 * time.Minute

// IsDefinitionKey reports whether a key has the name of a group's Definition.
func IsDefinitionKey(key []byte) bool {
	return len(key) >= len(definitionSuffix) && string(key[len(key)-len(definitionSuffix):]) == definitionSuffix
}

// Group is a consumer group in the list of all groups: its Definition, with full names.
type Group struct {
	Positions string
	Journals  string
	Effects   []string // nil if they are unknown, and empty if the handler writes nothing
	ID        string   // "" until a group of 0.9.0 is adopted
	State     GroupState
	Version   uint64 // of the key with the definition
}

// DefinitionError is returned for a protected definition that cannot be parsed. Nobody knows which journals that group needs.
type DefinitionError struct{ Positions string }

func (e *DefinitionError) Error() string {
	return fmt.Sprintf(`the definition of the group %q cannot be parsed: correct it by a managed transaction, or run "ringkv group delete"`,
		e.Positions)
}

// GroupAt returns the group of an item whose key satisfies IsDefinitionKey. ok is false for an ordinary key that has the name by chance.
// Error: *DefinitionError, with a group that has only its positions.
func GroupAt(key, contentType string, value []byte) (_ Group, ok bool, _ error) {
	positions := strings.TrimSuffix(key, GroupJournals)
	d, err := ParseDefinition(contentType, value)
	if err != nil || !isJournalsPath(d.Journals) {
		if contentType == TypeGroup {
			return Group{Positions: positions}, true, &DefinitionError{positions}
		}
		return Group{}, false, nil
	}
	return Group{
		Positions: positions, Journals: FollowPath(positions, d.Journals), Effects: FollowPaths(positions, d.Effects), ID: d.ID, State: d.State,
	}, true, nil
}

// maxPathBytes exceeds the longest RelativePath between two keys, which has "../" for each byte of the first.
const maxPathBytes = 8 << 10

// isJournalsPath reports whether a path can lead to a group's journals. They are a folder outside its positions.
func isJournalsPath(path string) bool {
	return strings.HasPrefix(path, "../") && strings.HasSuffix(path, "/") && len(path) <= maxPathBytes
}
