package liverestore

import (
	"strconv"
	"time"

	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// suffixBytes is the length of the slash and the digits that end the key of an entry.
const suffixBytes = 1 + keyformat.EntryDigits

// splitEntry returns the journal and the number of a key that has the form of an entry. For other keys it returns the key and 0. The first
// digit must be 0: no journal gets beyond that by appends, but a time in nanoseconds has 19 digits too.
func splitEntry(key string) (journal string, number int64) {
	journal, number = keyformat.SplitEntry(key)
	if number == 0 || key[len(journal)+1] != '0' || !ring.HasTag([]byte(journal)) {
		return key, 0
	}
	return journal, number
}

// HasEntryForm reports whether a key may be an entry of a journal.
func HasEntryForm(key []byte) bool {
	_, number := splitEntry(string(key))
	return number > 0
}

// KeyToRead returns the key that a restore must read before it replaces an item, because the item may be that journal's counter or entry.
// For other items it returns "". into is Config.Into.
func KeyToRead(key string, value []byte, into string) string {
	if journal, number := splitEntry(key); number > 0 && len(journal) >= len(into) {
		return journal
	}
	if isTaggedNumber(&Item{Key: key, Value: value}) {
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

// isTaggedNumber reports whether an item has the key and the value of a counter.
func isTaggedNumber(it *Item) bool {
	_, isNumber := it.Number()
	return isNumber && len(it.Key)+suffixBytes <= command.MaxKeyBytes && ring.HasTag([]byte(it.Key))
}

// Number returns the value of a counter, or 0 and false if no counter can have the item's value.
func (it *Item) Number() (int64, bool) {
	if len(it.Value) > suffixBytes {
		return 0, false
	}
	n, err := strconv.ParseInt(string(it.Value), 10, 64)
	if err != nil || n < 0 || strconv.FormatInt(n, 10) != string(it.Value) {
		return 0, false
	}
	return n, true
}
