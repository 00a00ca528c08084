package keycmd

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/units"
)

// shortTxn is a transaction given as flags. The steps are in the order of the flags.
type shortTxn struct {
	steps []shortStep
	// fieldAsKey is the refusal of the first key that looks like a field. It waits for the last flag, which may be --literal-keys.
	fieldAsKey  error
	literalKeys bool
}

// shortStep is one condition or operation.
type shortStep struct {
	add   func(t *client.Txn, life []client.Lifetime)
	put   bool // --ttl or --keep-ttl may follow
	entry bool // it is an append: --ttl may follow
	life  []client.Lifetime

	members *[]client.AppendOption // those of --include and --stamp; nil unless the step appends JSON
}

// txn returns the transaction.
func (s *shortTxn) txn(opts ...client.TxnOption) *client.Txn {
	t := client.NewTxn(opts...)
	for i := range s.steps {
		s.steps[i].add(t, s.steps[i].life)
	}
	return t
}

// flags adds the flags of all steps to cmd.
func (s *shortTxn) flags(cmd *cobra.Command) {
	step := func(name, form, usage string, set func(text string) error) {
		checkAndSet := func(text string) error {
			s.fieldAsKey = cmp.Or(s.fieldAsKey, checkWholeKey(name, text))
			return set(text)
		}
		cmd.Flags().Var(&stepFlag{form: form, set: checkAndSet}, name, usage)
	}
	step("if", "CONDITION", "require KEY=VALUE, KEY@VERSION, KEY! (exists) or !KEY (does not exist); repeatable", s.condition)
	step("if-lock", "NAME@TOKEN", "require that the lock is held with this fencing token", s.lock)
	step("if-count", "RANGE[,min=N][,max=N]", "require that the number of keys in a range is within bounds", s.count)
	step("if-field", "CONDITION", "require FIELD=JSON, FIELD! (exists) or !FIELD (does not exist)", s.fieldCondition)
	step("if-number", "KEY[,min=N][,max=N]", "require that a KEY or FIELD is an integer within bounds", s.numberCondition)
	step("get", "KEY", "read a key", s.onKey((*client.Txn).Get))
	step("touch", "KEY[=DURATION]", "change or remove the TTL of an existing key", s.touch((*client.Txn).Touch))
	step("delete", "KEY", "delete a key, whether or not it exists", s.onKey((*client.Txn).Delete))
	step("put", "KEY=VALUE", "store a value", s.put((*client.Txn).Put))
	step("add", "KEY=BY[,min=N][,max=N]", "add BY to a number; fail if the sum is out of bounds. With ttl=DURATION too, a new key expires", s.sum((*client.Txn).Add))
	step("add-field", "FIELD=BY[,min=N][,max=N]", "add BY to a member of a JSON value", s.sumField((*client.Txn).AddField))
	step("patch", "KEY=JSON", "apply a JSON Merge Patch to an existing object", s.patch((*client.Txn).Patch))
	step("append", "KEY=VALUE", "add an entry to a journal", s.appendValue((*client.Txn).Append))
	step("append-json", "KEY=JSON", "add an entry in JSON to a journal", s.appendJSON((*client.Txn).AppendJSON))
	step("list", "RANGE[,limit=N][,keys-only]", "read the first keys of a range, by default 100", s.list((*client.Txn).List, (*client.Txn).ListKeys))
	step("delete-range", "RANGE[,limit=N]", "delete the first keys of a range, or all", s.deleteRange((*client.Txn).DeleteRange, (*client.Txn).DeleteFirst))
	step("else-get", "KEY", "read KEY if a condition fails", s.onKey((*client.Txn).ElseGet))
	step("else-touch", "KEY[=DURATION]", "change the TTL of an existing key if a condition fails", s.touch((*client.Txn).ElseTouch))
	step("else-delete", "KEY", "delete KEY if a condition fails", s.onKey((*client.Txn).ElseDelete))
	step("else-put", "KEY=VALUE", "store a value if a condition fails", s.put((*client.Txn).ElsePut))
	step("else-add", "KEY=BY[,min=N][,max=N]", "add BY to a number if a condition fails", s.sum((*client.Txn).ElseAdd))
	step("else-add-field", "FIELD=BY", "add BY to a member if a condition fails", s.sumField((*client.Txn).ElseAddField))
	step("else-patch", "KEY=JSON", "patch an object if a condition fails", s.patch((*client.Txn).ElsePatch))
	step("else-append", "KEY=VALUE", "add an entry if a condition fails", s.appendValue((*client.Txn).ElseAppend))
	step("else-append-json", "KEY=JSON", "add an entry in JSON if a condition fails", s.appendJSON((*client.Txn).ElseAppendJSON))
	step("else-list", "RANGE[,limit=N][,keys-only]", "read a range if a condition fails", s.list((*client.Txn).ElseList, (*client.Txn).ElseListKeys))
	step("else-delete-range", "RANGE[,limit=N]", "delete a range if a condition fails",
		s.deleteRange((*client.Txn).ElseDeleteRange, (*client.Txn).ElseDeleteFirst))
	step("include", "NAME=KEY", "add the value of KEY to the entry of the preceding --append-json", s.include)
	step("stamp", "NAME", "add the node's time to the entry of the preceding --append-json", s.stamp)
	step("ttl", "DURATION", "TTL of the key of the preceding put or append, 1ms to 87600h", s.ttl)
	step("keep-ttl", "", "keep the TTL of the key of the preceding put", s.keepTTL)
	cmd.Flags().Lookup("keep-ttl").NoOptDefVal = "true"
	cmd.Flags().BoolVar(&s.literalKeys, "literal-keys", false, "accept keys that contain #/, and so look like fields")
	cmd.Flags().SortFlags = false
}

// stepFlag is a flag that calls set each time it is given.
type stepFlag struct {
	form string
	set  func(text string) error
}

var _ pflag.Value = (*stepFlag)(nil)

func (f *stepFlag) Set(text string) error { return f.set(text) }
func (f *stepFlag) Type() string          { return f.form }
func (f *stepFlag) String() string        { return "" }

func (s *shortTxn) step(add func(t *client.Txn)) {
	s.steps = append(s.steps, shortStep{add: func(t *client.Txn, _ []client.Lifetime) { add(t) }})
}

// condition parses KEY=VALUE, KEY@VERSION, KEY! or !KEY.
func (s *shortTxn) condition(text string) error {
	if key, value, ok := strings.Cut(text, "="); ok {
		if strings.HasPrefix(key, "!") || strings.TrimRight(key, "!<>") != key {
			return errors.New("want KEY=VALUE, KEY@VERSION, KEY! or !KEY; = is the only comparison. A key with !, < or > before the = needs the JSON form")
		}
		s.step(func(t *client.Txn) { t.IfValue(key, []byte(value)) })
		return nil
	}
	if key, ok := strings.CutPrefix(text, "!"); ok {
		s.step(func(t *client.Txn) { t.IfAbsent(key) })
		return nil
	}
	if key, ok := strings.CutSuffix(text, "!"); ok {
		s.step(func(t *client.Txn) { t.IfExists(key) })
		return nil
	}
	if !strings.Contains(text, "@") {
		return errors.New("want KEY=VALUE, KEY@VERSION, KEY! or !KEY")
	}
	key, version, err := numbered(text)
	if err != nil {
		return fmt.Errorf("want KEY=VALUE, KEY@VERSION, KEY! or !KEY: %w", err)
	}
	s.step(func(t *client.Txn) { t.IfVersion(key, api.Version(version)) })
	return nil
}

func (s *shortTxn) lock(text string) error {
	name, token, err := numbered(text)
	if err != nil {
		return fmt.Errorf("want NAME@TOKEN: %w", err)
	}
	s.step(func(t *client.Txn) { t.IfLock(name, api.FencingToken(token)) })
	return nil
}

// numbered parses NAME@NUMBER.
func numbered(text string) (name string, n uint64, err error) {
	at := strings.LastIndexByte(text, '@')
	if at < 0 {
		return "", 0, errors.New("the @ is missing")
	}
	n, err = strconv.ParseUint(text[at+1:], 10, 64)
	if err != nil || n > uint64(api.MaxVersion) {
		return "", 0, fmt.Errorf("%q is not a number below 2^53", text[at+1:])
	}
	return text[:at], n, nil
}

func (s *shortTxn) onKey(op func(t *client.Txn, key string) *client.Txn) func(string) error {
	return func(key string) error {
		s.step(func(t *client.Txn) { op(t, key) })
		return nil
	}
}

func (s *shortTxn) touch(op func(*client.Txn, string, time.Duration) *client.Txn) func(string) error {
	return func(text string) error {
		key, ttl := text, time.Duration(0)
		if at := strings.LastIndexByte(text, '='); at >= 0 {
			var err error
			if ttl, err = parseTTL(text[at+1:]); err != nil {
				return err
			}
			key = text[:at]
		}
		s.step(func(t *client.Txn) { op(t, key, ttl) })
		return nil
	}
}

func (s *shortTxn) put(op func(*client.Txn, string, []byte, ...client.Lifetime) *client.Txn) func(string) error {
	return func(text string) error {
		key, value, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("want KEY=VALUE")
		}
		s.steps = append(s.steps, shortStep{put: true, add: func(t *client.Txn, life []client.Lifetime) {
			op(t, key, []byte(value), life...)
		}})
		return nil
	}
}

func (s *shortTxn) sum(op func(*client.Txn, string, int64, ...client.Bound) *client.Txn) func(string) error {
	return func(text string) error {
		key, terms, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("want KEY=BY[,min=N][,max=N][,ttl=DURATION]")
		}
		parts := strings.Split(terms, ",")
		by, err := strconv.ParseInt(parts[0], 10, 64)
		if err != nil {
			return fmt.Errorf("%q is not a 64-bit integer", parts[0])
		}
		bounds, err := parseBounds(parts[1:])
		if err != nil {
			return err
		}
		s.step(func(t *client.Txn) { op(t, key, by, bounds...) })
		return nil
	}
}

// parseBounds parses min=N, max=N and ttl=DURATION, each optional. It refuses an empty part, which may be a bound from an unset variable.
func parseBounds(parts []string) ([]client.Bound, error) {
	var bounds []client.Bound
	seen := make(map[string]bool)
	for _, part := range parts {
		name, number, _ := strings.Cut(part, "=")
		if name == "ttl" && !seen[name] {
			ttl, err := parseTTL(number)
			if err != nil {
				return nil, fmt.Errorf("%q: %w", part, err)
			}
			bounds, seen[name] = append(bounds, client.CounterTTL(ttl)), true
			continue
		}
		n, err := strconv.ParseInt(number, 10, 64)
		switch {
		case err != nil && !seen[name]:
			return nil, fmt.Errorf("bound %q: want min=N or max=N", part)
		case seen[name]:
			return nil, fmt.Errorf("bound %q: %s is given twice", part, name)
		case name == "min":
			bounds = append(bounds, client.AtLeast(n))
		case name == "max":
			bounds = append(bounds, client.AtMost(n))
		default:
			return nil, fmt.Errorf("bound %q: want min=N or max=N", part)
		}
		seen[name] = true
	}
	return bounds, nil
}

func (s *shortTxn) ttl(text string) error {
	ttl, err := parseTTL(text)
	if err != nil {
		return err
	}
	return s.lifetime(client.TTL(ttl))
}

func parseTTL(text string) (time.Duration, error) {
	ttl, err := units.Duration(text)
	if err == nil && (ttl < api.MinTTL || ttl > api.MaxTTL) {
		err = fmt.Errorf("want %v to %v", api.MinTTL, api.MaxTTL)
	}
	return ttl, err
}

func (s *shortTxn) keepTTL(text string) error {
	if text != "true" {
		return errors.New("this flag takes no value")
	}
	if len(s.steps) > 0 && s.steps[len(s.steps)-1].entry {
		return errors.New("an entry is a new key, so it has no TTL to keep: use --ttl")
	}
	return s.lifetime(client.KeepTTL())
}

// lifetime sets the lifetime of the last step, which must be a put or an append.
func (s *shortTxn) lifetime(l client.Lifetime) error {
	if len(s.steps) == 0 || !s.steps[len(s.steps)-1].put && !s.steps[len(s.steps)-1].entry {
		return errors.New("this flag must follow the --put that it applies to")
	}
	last := &s.steps[len(s.steps)-1]
	if len(last.life) > 0 && last.entry {
		return errors.New("the preceding append already has a TTL")
	}
	if len(last.life) > 0 {
		return errors.New("the preceding put already has a TTL")
	}
	last.life = []client.Lifetime{l}
	return nil
}
