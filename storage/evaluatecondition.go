package storage

import (
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/storage/command"
	"github.com/ringkv/ringkv/storage/layout"
)

// evalCondition evaluates one condition.
func (e *evaluation) evalCondition(c *command.TxnCondition) (command.ConditionResult, error) {
	switch {
	case c.LockSpace() == command.ItemSpace:
		return e.evalOnKey(c)
	case c.Test == command.TestCount:
		return e.evalCount(c)
	case c.Test == command.TestFencingToken:
		held, err := e.read.fencingToken(c.Key)
		return command.ConditionResult{Index: c.Index, Version: held, Holds: held != 0 && held == c.Want}, err
	default:
		return command.ConditionResult{}, unknownTest(c)
	}
}

func unknownTest(c *command.TxnCondition) error {
	return fmt.Errorf("storage: condition %d is of kind %d, which this build cannot evaluate", c.Index, c.Test)
}

func (e *evaluation) evalOnKey(c *command.TxnCondition) (command.ConditionResult, error) {
	read, seen := e.read, command.ConditionResult{Index: c.Index}
	get := read.item
	if c.Test.Traits().HeadOnly {
		get = read.head
	}
	rec, err := get(c.Key)
	if err != nil {
		return seen, err
	}
	e.deferralCost += deferralCost(c.Key, &rec)
	seen.Version = rec.Version
	switch c.Test {
	case command.TestVersion:
		seen.Holds = rec.Version == c.Want
	case command.TestExists:
		seen.Holds = rec.Exists()
	case command.TestAbsent:
		seen.Holds = !rec.Exists()
	case command.TestVersionIn:
		seen.Holds = rec.Exists() && slices.Contains(c.OneOf, rec.Version)
	case command.TestVersionNotIn:
		seen.Holds = !rec.Exists() || !slices.Contains(c.OneOf, rec.Version)
	case command.TestValue:
		seen.Holds, err = hasValue(read, c, &rec)
	case command.TestContentType:
		seen.Holds = rec.Exists() && hasContentType(&rec, c.Value)
	case command.TestBounds, command.TestFieldEquals, command.TestFieldExists, command.TestFieldAbsent:
		seen.Holds, err = e.holdsForContents(c, &rec)
	default:
		err = unknownTest(c)
	}
	return seen, err
}

// hasContentType treats a key without a content type as clients see it.
func hasContentType(rec *layout.Item, want []byte) bool {
	return string(rec.ContentType) == string(want) || len(rec.ContentType) == 0 && string(want) == "application/octet-stream"
}

func hasValue(read source, c *command.TxnCondition, rec *layout.Item) (bool, error) {
	if !rec.Exists() || rec.Length != uint64(len(c.Value)) {
		return false, nil
	}
	if !rec.Chunked {
		return string(rec.Inline) == string(c.Value), nil
	}
	v, err := read.value(c.Key, rec)
	return err == nil && string(v) == string(c.Value), err
}
