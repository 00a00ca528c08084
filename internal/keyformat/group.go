package keyformat

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
)

// This file has what the SDK, the command line and restores must all know about the keys of a consumer group.
// api/client/DESIGN.md describes those keys.

// The protected keys below a group's positions, beside the positions themselves.
const (
	GroupJournals = "group/journals" // the Definition
	GroupEnded    = "group/ended"    // how many entries the group's deleted journals had, in decimal; absent means 0
)

// GroupProblems is the folder below a group's positions in which its workers store why a journal waits. Its keys are ordinary ones.
const GroupProblems = "problems/"

// GroupState says what is being done to a group. Workers wait, and retention refuses, unless it is Active.
type GroupState string

// The states.
const (
	Starting    GroupState = "starting"
	Active      GroupState = "active"
	RollingBack GroupState = "rolling_back"
	Deleting    GroupState = "deleting"
)

// Definition describes a consumer group. Its paths are those of RelativePath, so they stay valid if a restore moves a whole folder.
type Definition struct {
	ID       string     `json:"id"` // random; "" until a group of 0.9.0 is adopted
	Journals string     `json:"journals"`
	Effects  []string   `json:"effects,omitzero"` // nil if they are unknown, and empty if the handler writes nothing
	State    GroupState `json:"state"`
	From     string     `json:"from,omitempty"` // while Starting: "first", "oldest" or "now"
	// Adopted says that the group is older than its definition, so GroupEnded lacks the journals that were deleted before.
	Adopted bool `json:"adopted,omitempty"`
}

// ParseDefinition parses the key GroupJournals. Workers of 0.9.0 have stored only the path to the journals, in an ordinary key.
func ParseDefinition(contentType string, value []byte) (d Definition, _ error) {
	if contentType != TypeGroup {
		return Definition{Journals: string(value), State: Active}, nil
	}
	err := json.Unmarshal(value, &d)
	return d, err
}

// WhyUndeletable says why a delete by prefix refuses a protected key, and what to do instead.
func WhyUndeletable(key, contentType string) string {
	if IsCounter(contentType) {
		return fmt.Sprintf(`%q is a journal's counter: use "ringkv journal delete", or "ringkv delete --prefix" with --journals`, key)
	}
	return fmt.Sprintf(`%q belongs to a consumer group: use "ringkv group delete"`, key)
}

// RelativePath returns the path from a group's positions to a prefix, such as "../../ledger/" from "points/at/" to "ledger/". It takes
// full names, so clients with different prefixes agree.
func RelativePath(positions, prefix string) string {
	shared := 0
	for i := 0; i < min(len(positions), len(prefix)) && positions[i] == prefix[i]; i++ {
		if positions[i] == '/' {
			shared = i + 1
		}
	}
	return strings.Repeat("../", strings.Count(positions[shared:], "/")) + prefix[shared:]
}

// FollowPath is the inverse of RelativePath.
func FollowPath(positions, path string) string {
	for strings.HasPrefix(path, "../") && positions != "" {
		path = path[len("../"):]
		positions = positions[:strings.LastIndex(positions[:len(positions)-1], "/")+1]
	}
	return positions + path
}

// FollowPaths is FollowPath for the Effects of a Definition. It returns nil only for nil.
func FollowPaths(positions string, paths []string) []string {
	prefixes := paths[:0:0]
	for _, path := range paths {
		prefixes = append(prefixes, FollowPath(positions, path))
	}
	return prefixes
}

// HasAnyPrefix reports whether a key lies below one of the prefixes, such as a group's effects.
func HasAnyPrefix(key string, prefixes []string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// Overlaps reports whether some key lies below prefix, and below one of the others too.
func Overlaps(prefix string, others []string) bool {
	return slices.ContainsFunc(others, func(other string) bool { return strings.HasPrefix(prefix, other) || strings.HasPrefix(other, prefix) })
}
