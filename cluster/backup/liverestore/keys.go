package liverestore

import (
	"strconv"
	"time"

	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

const (
	// suffixBytes is the length of the slash and the digits that end the key of an entry.
	suffixBytes = 1 + 19
	// maxAppended is the highest number with a leading zero. No journal reaches it by appends, but times in nanoseconds lie above it.
	maxAppended = 1e18 - 1
)

// splitEntry returns the journal and the number of a key that has the form of an entry. For other keys it returns the key and 0.
func splitEntry(key string) (journal string, number int64) {
	slash := len(key) - suffixBytes
	if slash <= 0 || key[slash] != '/' || !ring.HasTag([]byte(key[:slash])) {
		return key, 0
	}
	n, err := strconv.ParseUint(key[slash+1:], 10, 63)
	if err != nil || n == 0 {
		return key, 0
	}
	return key[:slash], int64(n)
}

// HasEntryForm reports whether a key may be an entry of a journal.
func HasEntryForm(key []byte) bool {
	_, number := splitEntry(string(key))
	return number > 0
}

// KeyToRead returns the key that a restore must read before it replaces an item, because the item may be that journal's counter or entry.
// For other items it returns "". into is Config.Into.
func KeyToRead(key string, value []byte, into string) string {
	if journal, number := splitEntry(key); number > 0 && number <= maxAppended && len(journal) >= len(into) {
		return journal
	}
	if _, isNumber := parseNumber(value); isNumber && mayBeCounter(key) {
		return key
	}
	return ""
}

// isExpiredEntry reports whether an item has the form of an entry, and the TTL by which a backup marks a key that has expired. Such an
// entry still shows that its counter is one, and which history the source has. It is never written.
func isExpiredEntry(it *Item) bool {
	return it.TTL == time.Millisecond && HasEntryForm([]byte(it.Key))
}

func entryKey(journal string, number int64) string {
	return string(command.EntryKey([]byte(journal), number))
}

// depth returns how many numbers of entries end a key. The key of a journal can end with one: an ID may have 19 digits.
func depth(key string) int {
	journal, number := splitEntry(key)
	if number == 0 {
		return 0
	}
	return 1 + depth(journal)
}

// mayBeCounter reports whether transactions can append to a key.
func mayBeCounter(key string) bool {
	return len(key)+suffixBytes <= command.MaxKeyBytes && ring.HasTag([]byte(key))
}

// parseNumber returns the integer that a value spells, or 0 and false.
func parseNumber(value []byte) (int64, bool) {
	if len(value) > suffixBytes {
		return 0, false
	}
	n, err := strconv.ParseInt(string(value), 10, 64)
	if err != nil || strconv.FormatInt(n, 10) != string(value) {
		return 0, false
	}
	return n, true
}
