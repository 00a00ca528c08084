package api

import (
	"cmp"
	"errors"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api/internal/strictjson"
	"github.com/ringkv/ringkv/internal/keyformat"
)

// decoder decodes one request strictly. It has the values and checks that several kinds of requests share.
type decoder struct {
	*strictjson.Scanner
	maxValue int64 // bytes

	items int   // number of conditions and operations; those above the limit are parsed and counted, but dropped
	bytes int64 // total size of keys and values
}

func newDecoder(body []byte) decoder {
	return decoder{Scanner: strictjson.New(body), maxValue: DefaultMaxValueBytes}
}

// request parses the whole text as an object, and then calls check. Errors: *InvalidError, *LimitError.
func (d *decoder) request(names []string, member func(name string) error, check func(seen strictjson.Members) error) error {
	seen, err := d.Object(names, member)
	if err == nil {
		err = d.End()
	}
	if err == nil {
		err = check(seen)
	}
	if e, ok := errors.AsType[*strictjson.Error](err); ok {
		return &InvalidError{Where: cmp.Or(e.Pointer, "body"), Detail: e.Explain()}
	}
	return err
}

// require checks that a member is present.
func (d *decoder) require(seen strictjson.Members, name string) error {
	if !seen.Has(name) {
		return d.ErrorAt("is missing", name)
	}
	return nil
}

// exactlyOne checks that exactly one of the members is present.
func (d *decoder) exactlyOne(seen strictjson.Members, names ...string) error {
	count, last := 0, ""
	for _, name := range names {
		if seen.Has(name) {
			count, last = count+1, name
		}
	}
	switch count {
	case 0:
		return d.ErrorAt("must have one of " + enumerate(names, "and"))
	case 1:
		return nil
	default:
		return d.ErrorAt("is not allowed here: use only one of "+enumerate(names, "and"), last)
	}
}

// exclude checks that a member is not present together with any of the others.
func (d *decoder) exclude(seen strictjson.Members, name string, others ...string) error {
	if seen.Has(name) && seen.Has(others...) {
		return d.ErrorAt("cannot be combined with "+strings.Join(others, " or "), name)
	}
	return nil
}

// enumerate returns "a, b and c" for at least two words.
func enumerate(words []string, conjunction string) string {
	last := len(words) - 1
	return strings.Join(words[:last], ", ") + " " + conjunction + " " + words[last]
}

// integer parses an integer from low to high.
func integer[T ~int | ~int64 | ~uint64](d *decoder, low, high int64) (T, error) {
	n, err := d.Int(low, high)
	return T(n), err
}

// either parses a string that must be one of two words.
func either[T ~string](d *decoder, a, b T) (T, error) {
	text, err := d.wholeText()
	if word := T(text); err != nil || word == a || word == b {
		return word, err
	}
	return "", d.ErrorAt("must be " + string(a) + " or " + string(b))
}

// duration parses a Go duration and rounds it up to milliseconds. detail is the error for any other text.
func (d *decoder) duration(low, high time.Duration, detail string) (time.Duration, error) {
	text, err := d.Word()
	if err != nil {
		return 0, err
	}
	t, err := time.ParseDuration(string(text))
	if err != nil || t < low || t > high {
		return 0, d.ErrorAt(detail)
	}
	if rest := t % time.Millisecond; rest != 0 {
		t += time.Millisecond - rest
	}
	return t, nil
}

func (d *decoder) timeout() (time.Duration, error) {
	return d.duration(MinTimeout, MaxTimeout, "must be a duration from 1ms to 60s, such as 500ms or 2s")
}

func (d *decoder) ttl() (time.Duration, error) {
	return d.duration(MinTTL, MaxTTL, "must be a duration from 1ms to 87600h, such as 30s or 1h30m")
}

// key parses a key or a lock's name.
func (d *decoder) key() ([]byte, error) {
	key, err := d.binary(MaxKeyBytes)
	if err == nil && key != nil && len(key) == 0 {
		return nil, d.ErrorAt("must be 1 to 1024 bytes long")
	}
	return key, err
}

func (d *decoder) value() ([]byte, error) { return d.binary(d.maxValue) }

// binary parses a string of up to limit bytes. It returns nil if the transaction is too large.
func (d *decoder) binary(limit int64) ([]byte, error) {
	text, err := d.Text()
	if err != nil {
		return nil, err
	}
	if keep, err := d.countBytes(d.size(text), limit); !keep {
		return nil, err
	}
	return d.contents(text)
}

// inBase64 reports whether the current member is in base64. Its name tells.
func (d *decoder) inBase64() bool { return strings.HasSuffix(d.Member(), "_b64") }

// size returns the length of contents without copying them.
func (d *decoder) size(text strictjson.Text) int {
	if d.inBase64() {
		return text.Base64Len()
	}
	return text.Len()
}

// contents returns the bytes that the text of the current member stands for.
func (d *decoder) contents(text strictjson.Text) ([]byte, error) {
	if !d.inBase64() {
		return text.Bytes(), nil
	}
	b, err := decodeBase64(text.Bytes())
	if err != nil {
		return nil, d.ErrorAt(err.Error())
	}
	return b, nil
}

// countBytes checks and counts the size of a key or value before it is copied. keep is false if the transaction is too large
// already: the rest is only counted, for the error.
func (d *decoder) countBytes(size int, limit int64) (keep bool, err error) {
	if int64(size) > limit {
		return false, &LimitError{What: d.Pointer(), Limit: limit, Actual: int64(size)}
	}
	d.bytes += int64(size)
	return d.bytes <= MaxTxnBytes && d.items < MaxTxnItems, nil
}

// contentType parses a media type. It takes all that a PUT can store, so that every value can be copied.
func (d *decoder) contentType() (string, error) {
	text, err := d.Text()
	if err != nil {
		return "", err
	}
	if size := d.size(text); size > keyformat.MaxJoinedMediaType(MaxContentTypeBytes) {
		return "", &LimitError{What: d.Pointer(), Limit: MaxContentTypeBytes, Actual: int64(size)}
	}
	contents, err := d.contents(text)
	if err != nil {
		return "", err
	}
	stored := string(contents)
	mediaType, coding := keyformat.SplitMediaType(stored)
	if size := max(len(mediaType), len(coding)); size > MaxContentTypeBytes {
		return "", &LimitError{What: d.Pointer(), Limit: MaxContentTypeBytes, Actual: int64(size)}
	}
	if !keyformat.IsMediaType(stored) {
		return "", d.ErrorAt("must be a media type, such as text/plain")
	}
	return stored, nil
}

// json parses a value of any type, and returns it as it is stored.
func (d *decoder) json() ([]byte, error) {
	value, err := d.Any(d.maxValue)
	if errors.Is(err, strictjson.ErrTooDeep) {
		return nil, &LimitError{What: d.Pointer(), Limit: d.maxValue}
	}
	if err != nil {
		return nil, err
	}
	if keep, err := d.countBytes(value.Len(), d.maxValue); !keep {
		return nil, err
	}
	return value.Bytes(), nil
}
