package api

import (
	"cmp"
	"slices"
	"strconv"

	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// TxnTest is the kind of a condition.
type TxnTest uint8

// The tests.
const (
	TestVersion     TxnTest = iota + 1 // the key has TxnCondition.Version
	TestExists                         // the key exists; with TxnCondition.Field, that member does, even if it is null
	TestAbsent                         // the key does not exist; with TxnCondition.Field, that member does not
	TestValue                          // the key has exactly TxnCondition.Value
	TestToken                          // the lock named TxnCondition.Key is held with TxnCondition.Token
	TestCount                          // the number of keys in TxnCondition.Range is within its Min and Max
	TestBounds                         // the value, or its TxnCondition.Field, is an integer from Min to Max; what is absent counts as 0
	TestJSON                           // TxnCondition.Field equals TxnCondition.Value
	TestContentType                    // the key exists, and TxnCondition.Value is exactly its stored media type
)

// TxnCondition is a condition of a transaction. In JSON it has key or key_b64 (lock or lock_b64 for TestToken, a range
// for TestCount), and a member for the test.
type TxnCondition struct {
	Test    TxnTest
	Key     []byte       // the lock's name for TestToken, the prefix for TestCount
	Version Version      // TestVersion: 0 means that the key does not exist
	Value   []byte       // TestValue, TestContentType; TestJSON: the JSON of a string, a 64-bit integer, a boolean or null
	Token   FencingToken // TestToken
	Range   *TxnRange    // TestCount

	// Field is a JSON pointer to a member of the value, such as "/status", or "" for the whole key. A condition with a field is false if
	// the value is not JSON.
	Field    string
	Min, Max *int64 // TestBounds: inclusive; nil for no bound
}

// AppendJSON appends the condition as a JSON object. If Test is invalid, the object has no test, and nodes reject it.
func (c *TxnCondition) AppendJSON(dst []byte) []byte {
	if c.Test == TestCount && c.Range != nil {
		return append(c.Range.appendCount(append(dst, '{'), c.Key), '}')
	}
	name := "key"
	if c.Test == TestToken {
		name = "lock"
	}
	dst = appendText(append(dst, '{'), name, c.Key)
	switch c.Test {
	case TestVersion:
		dst = strconv.AppendUint(append(dst, `,"version":`...), uint64(c.Version), 10)
	case TestExists:
		dst = append(dst, `,"exists":true`...)
	case TestAbsent:
		dst = append(dst, `,"exists":false`...)
	case TestValue:
		dst = appendText(append(dst, ','), "value", c.Value)
	case TestContentType:
		dst = appendString(append(dst, `,"content_type":`...), c.Value)
	case TestToken:
		dst = strconv.AppendUint(append(dst, `,"token":`...), uint64(c.Token), 10)
	case TestBounds:
		dst = appendBounds(dst, c.Min, c.Max)
	case TestJSON:
		dst = appendJSONValue(dst, c.Value)
	}
	return append(appendOptionalString(dst, "field", c.Field), '}')
}

// MarshalJSON implements json.Marshaler.
func (c TxnCondition) MarshalJSON() ([]byte, error) { return c.AppendJSON(nil), nil }

var conditionMembers = [...]string{
	"key", "key_b64", "lock", "lock_b64", "version", "exists", "value", "value_b64", "token",
	"prefix", "prefix_b64", "start", "start_b64", "end", "end_b64", "count", "field", "json", "min", "max", "content_type",
}

func (d *decoder) condition() (c TxnCondition, err error) {
	seen, err := d.Object(conditionMembers[:], func(name string) (err error) {
		switch name {
		case "key", "key_b64", "lock", "lock_b64":
			c.Key, err = d.key()
		case "version":
			c.Test = TestVersion
			c.Version, err = integer[Version](d, 0, int64(MaxVersion))
		case "exists":
			var exists bool
			c.Test = TestAbsent
			if exists, err = d.Bool(); exists {
				c.Test = TestExists
			}
		case "value", "value_b64":
			c.Test = TestValue
			c.Value, err = d.value()
		case "content_type":
			var mediaType string
			mediaType, err = d.contentType()
			c.Test, c.Value = TestContentType, []byte(mediaType)
		case "token":
			c.Test = TestToken
			c.Token, err = integer[FencingToken](d, 1, int64(MaxVersion))
		case "field":
			c.Field, err = d.field()
		case "json":
			c.Test = TestJSON
			c.Value, err = d.json()
		case "min":
			c.Test = TestBounds
			c.Min, err = d.bound()
		case "max":
			c.Test = TestBounds
			c.Max, err = d.bound()
		default:
			c.Test = TestCount
			err = d.rangeMember(name, &c.Key, &c.Range)
		}
		return err
	})
	switch {
	case err != nil:
		return c, err
	case c.Range != nil:
		return c, cmp.Or(d.checkCount(seen), d.checkGivenBounds(c.Range, seen))
	}
	return c, d.checkCondition(&c, seen)
}

// checkCount checks that a condition on a range has its count and no other test.
func (d *decoder) checkCount(seen strictjson.Members) error {
	if err := cmp.Or(d.checkBounds(seen), d.require(seen, "count")); err != nil {
		return err
	}
	if foreign := seen.First(func(name string) bool { return name != "count" && !slices.Contains(boundMembers[:], name) }); foreign != "" {
		return d.ErrorAt("does not apply to a range", foreign)
	}
	return nil
}

// checkCondition checks that a condition has one key or lock and one test that applies to it.
func (d *decoder) checkCondition(c *TxnCondition, seen strictjson.Members) error {
	if err := d.exactlyOne(seen, "key", "key_b64", "lock", "lock_b64"); err != nil {
		return err
	}
	keyTests := []string{"version", "exists", "value", "value_b64", "content_type"}
	contentTest := seen.First(func(name string) bool { return name == "field" || name == "json" || name == "min" || name == "max" })
	switch onLock := seen.Has("lock", "lock_b64"); {
	case !onLock && seen.Has("token"):
		return d.ErrorAt("applies to locks, not to keys", "token")
	case onLock && contentTest != "":
		return d.ErrorAt("applies to keys, not to locks", contentTest)
	case contentTest != "":
		return d.checkContentTest(c, seen)
	case !onLock && !seen.Has(keyTests...):
		return d.ErrorAt("must have one of version, exists, value, value_b64, content_type, min and max")
	case !onLock:
		return d.exactlyOne(seen, keyTests...)
	case seen.Has(keyTests...):
		return d.ErrorAt("must test a lock by token; version, exists and value apply to keys")
	case !seen.Has("token"):
		return d.ErrorAt("must test the lock's token")
	}
	return nil
}
