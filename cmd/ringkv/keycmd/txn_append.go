package keycmd

import (
	"errors"
	"strings"

	"github.com/ringkv/ringkv/api/client"
)

func (s *shortTxn) appendValue(op func(*client.Txn, string, []byte, ...client.AppendOption) *client.Txn) func(string) error {
	return func(text string) error {
		key, value, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("want KEY=VALUE")
		}
		s.appendStep(nil, func(t *client.Txn, opts []client.AppendOption) { op(t, key, []byte(value), opts...) })
		return nil
	}
}

func (s *shortTxn) appendJSON(op func(*client.Txn, string, any, ...client.AppendOption) *client.Txn) func(string) error {
	return func(text string) error {
		key, value, ok := strings.Cut(text, "=")
		if !ok {
			return errors.New("want KEY=JSON")
		}
		entry, err := parseJSON(value)
		s.appendStep(new([]client.AppendOption), func(t *client.Txn, opts []client.AppendOption) { op(t, key, entry, opts...) })
		return err
	}
}

// appendStep adds an append, which gets the options of the flags that follow it. members is as in shortStep.
func (s *shortTxn) appendStep(members *[]client.AppendOption, add func(*client.Txn, []client.AppendOption)) {
	s.steps = append(s.steps, shortStep{entry: true, members: members, add: func(t *client.Txn, life []client.Lifetime) {
		var opts []client.AppendOption
		if members != nil {
			opts = append(opts, *members...)
		}
		for _, l := range life {
			opts = append(opts, l)
		}
		add(t, opts)
	}})
}

func (s *shortTxn) include(text string) error {
	name, key, _ := strings.Cut(text, "=")
	if name == "" || key == "" {
		return errors.New("want NAME=KEY")
	}
	return s.member(client.Include(name, key))
}

func (s *shortTxn) stamp(name string) error { return s.member(client.Stamp(name)) }

// member adds a member to the entry of the last step, which must append JSON.
func (s *shortTxn) member(o client.AppendOption) error {
	if len(s.steps) == 0 || s.steps[len(s.steps)-1].members == nil {
		return errors.New("this flag must follow the --append-json that it applies to")
	}
	members := s.steps[len(s.steps)-1].members
	*members = append(*members, o)
	return nil
}
