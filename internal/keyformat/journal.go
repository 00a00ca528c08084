package keyformat

import (
	"strconv"
	"strings"
)

// The content types of protected keys. Only appends and managed transactions create or change such a key.
const (
	TypePosition = "application/vnd.ringkv.position"
	TypeGroup    = "application/vnd.ringkv.group" // of GroupJournals and GroupEnded

	counterType = "application/vnd.ringkv.journal;id="
)

// JournalID tells a journal from earlier and later ones with the same key. The first append draws it.
type JournalID string

const (
	// AdoptedID is the ID of every journal that began below feature level 18.
	AdoptedID JournalID = "0"
	// ChangedID is the ID of no journal. A position with it stops its journal as changed.
	ChangedID JournalID = "changed"
)

// CounterType returns the content type of the journal's counter.
func (id JournalID) CounterType() string { return counterType + string(id) }

// JournalOf returns the ID in the content type of a counter. Any other content type gives AdoptedID and false.
func JournalOf(contentType string) (_ JournalID, marked bool) {
	if id, ok := strings.CutPrefix(contentType, counterType); ok {
		return JournalID(id), true
	}
	return AdoptedID, false
}

// IsProtected reports whether a key with this content type is protected. Replicas call it while they apply log entries.
func IsProtected[T string | []byte](contentType T) bool {
	return IsCounter(contentType) || string(contentType) == TypePosition || string(contentType) == TypeGroup
}

// IsCounter reports whether a key with this content type is the counter of a journal.
func IsCounter[T string | []byte](contentType T) bool {
	return len(contentType) >= len(counterType) && string(contentType[:len(counterType)]) == counterType
}

// MayBeProtected reports whether a content type can be a protected one, if only its length and its first bytes are known.
func MayBeProtected(start []byte, length int) bool {
	const shared = "application/vnd.ringkv."
	n := min(len(start), len(shared))
	return length >= len(TypeGroup) && string(start[:n]) == shared[:n] // no protected type is shorter
}

// EntryDigits is the length of the number in the key of an entry.
const EntryDigits = 19

// SplitEntry returns the journal and the number of a key that has the form of an entry. For any other key, the number is 0.
func SplitEntry(key string) (journal string, number int64) {
	journal, digits, _ := strings.CutLast(key, "/")
	if len(digits) != EntryDigits {
		return key, 0
	}
	n, err := strconv.ParseUint(digits, 10, 63)
	if err != nil {
		return key, 0
	}
	return journal, int64(n)
}

// Position is how far a consumer group has handled a journal. Its text form is NUMBER@ID, such as 42@0.
type Position struct {
	Number  int64 // of the last entry that the group has passed; 0 lies before entry 1
	Journal JournalID
}

// String returns the text form.
func (p Position) String() string { return strconv.FormatInt(p.Number, 10) + "@" + string(p.Journal) }

// ParsePosition parses the text form. It refuses the positions that workers of 0.9.0 have stored, such as 42.311.
func ParsePosition(text string) (_ Position, ok bool) {
	digits, id, _ := strings.Cut(text, "@")
	number, err := strconv.ParseUint(digits, 10, 63)
	return Position{Number: int64(number), Journal: JournalID(id)}, err == nil && id != ""
}
