package client

import (
	"errors"
	"fmt"
	"strconv"
	"strings"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/keyformat"
)

var (
	// ErrTrimmed is returned by Follow and Entries when the next entry was deleted or has expired. The error also matches a *TrimmedError.
	ErrTrimmed = errors.New("the journal was trimmed")
	// ErrJournalChanged is returned by Follow and Entries when the journal's counter is below the position, or the entry at the position has
	// another version. A restore or a writer has then replaced entries that were read. The error also matches a *JournalChangedError.
	ErrJournalChanged = errors.New("the journal was changed")
)

// TrimmedError is an ErrTrimmed with the number at which the journal continues.
type TrimmedError struct {
	// First is the first entry after the gap; if there is none, the number that the next append gets. To accept the loss, continue after
	// JournalPosition{Number: First - 1}.
	First int64

	due int64 // the first entry that is missing
}

func (e *TrimmedError) Error() string {
	return fmt.Sprintf("%v: entry %d was deleted or has expired, and the journal continues with entry %d", ErrTrimmed, e.due, e.First)
}

// Unwrap returns ErrTrimmed.
func (e *TrimmedError) Unwrap() error { return ErrTrimmed }

// JournalChangedError is an ErrJournalChanged with the position that the journal does not have.
type JournalChangedError struct {
	// Position is that of the follower. A restore, an import, a touch and a patch give an entry a new version. If the entry still stands
	// for the same event, continue after JournalPosition{Number: Position.Number}.
	Position JournalPosition

	counter int64       // if it is below the position
	version api.Version // of the entry at the position; 0 if the counter is the cause
}

func (e *JournalChangedError) cause() string {
	at := e.Position
	if e.version == 0 {
		return fmt.Sprintf("its counter is %d, below position %v: a restore or a writer has reset it. "+
			"If there are entries above the counter, a managed transaction must first set it to the number of the highest one",
			e.counter, at)
	}
	return fmt.Sprintf("entry %d has version %d, not %d: a restore or a writer has replaced it", at.Number, e.version, at.Version)
}

func (e *JournalChangedError) Error() string {
	return fmt.Sprintf("%v: %s. If entry %d was only copied, continue after %[3]d.0. "+
		"Otherwise compare the journal with what the consumer has done, and choose a new position", ErrJournalChanged, e.cause(), e.Position.Number)
}

// Unwrap returns ErrJournalChanged.
func (e *JournalChangedError) Unwrap() error { return ErrJournalChanged }

// JournalPosition identifies an entry of a journal. The zero value lies before the first entry that is left, and JournalStart before
// entry 1. Its text form, also in JSON, is NUMBER.VERSION, such as 42.311, or "start". The Python client and ringkv tail use the same form.
type JournalPosition struct {
	Number  int64
	Version api.Version // of the entry; 0 accepts any
}

// JournalStart returns the position before entry 1. Unlike the zero position, it gives ErrTrimmed if that entry is gone. So it is the first
// position of a consumer that must handle every entry.
func JournalStart() JournalPosition { return JournalPosition{Version: 1} }

// startText is the text form of JournalStart.
const startText = "start"

// positionBefore returns the position that requires the entry with this number next.
func positionBefore(number int64) JournalPosition {
	if number == 1 {
		return JournalStart()
	}
	return JournalPosition{Number: number - 1}
}

// ParseJournalPosition parses the text form of a position. Error: *InvalidError.
func ParseJournalPosition(text string) (JournalPosition, error) {
	if text == startText {
		return JournalStart(), nil
	}
	first, second, _ := strings.Cut(text, ".")
	number, numberErr := strconv.ParseUint(first, 10, 63)
	version, versionErr := strconv.ParseUint(second, 10, 64)
	if numberErr != nil || versionErr != nil || version > uint64(api.MaxVersion) || number == 0 && version != 0 {
		return JournalPosition{}, &api.InvalidError{
			Where:  "position " + shorten(text),
			Detail: `must be NUMBER.VERSION of an entry, such as 42.311, or 42.0 for any version, or "start" to begin at entry 1`,
		}
	}
	return JournalPosition{Number: int64(number), Version: api.Version(version)}, nil
}

// String returns the text form.
func (p JournalPosition) String() string {
	if p == JournalStart() {
		return startText
	}
	return fmt.Sprintf("%d.%d", p.Number, p.Version)
}

// MarshalText implements encoding.TextMarshaler.
func (p JournalPosition) MarshalText() ([]byte, error) { return []byte(p.String()), nil }

// UnmarshalText implements encoding.TextUnmarshaler.
func (p *JournalPosition) UnmarshalText(text []byte) error {
	parsed, err := ParseJournalPosition(string(text))
	if err == nil {
		*p = parsed
	}
	return err
}

// Entry is an entry of a journal.
type Entry struct {
	Position JournalPosition
	Value    []byte // owned by the caller
}

// JSON decodes the entry's value into v with encoding/json.
func (e Entry) JSON(v any) error { return decodeJSON(e.Value, v) }

// EntryKey returns the key of the entry with this number in the journal whose counter is key. Entries are ordinary keys, and their byte
// order is that of their numbers.
func EntryKey(key string, number int64) string {
	return fmt.Sprintf("%s/%0*d", key, keyformat.EntryDigits, number)
}

// entryNumber is the inverse of EntryKey. It returns 0 if key is no entry of the journal.
func entryNumber(journal, key string) int64 {
	if of, number := keyformat.SplitEntry(key); of == journal {
		return number
	}
	return 0
}

// entryRange returns the range of a journal's entries from a number on.
func entryRange(journal string, from int64) Range {
	return Range{Prefix: journal + "/", Start: EntryKey(journal, from), End: journal + "/:"} // the colon follows the digits
}
