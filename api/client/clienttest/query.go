package clienttest

import (
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
)

// parameters returns the query of r, without empty parameters. Parameters that are not in names, or given twice, are errors.
func parameters(r *http.Request, names ...string) (map[string]string, error) {
	query, err := url.ParseQuery(r.URL.RawQuery)
	if err != nil {
		return nil, &api.InvalidError{Where: "query", Detail: "is malformed: " + err.Error()}
	}
	values := make(map[string]string)
	for name, given := range query {
		switch {
		case !slices.Contains(names, name):
			return nil, badParameter(name, "is unknown")
		case len(given) > 1:
			return nil, badParameter(name, "appears more than once")
		case given[0] != "":
			values[name] = given[0]
		}
	}
	if text := values[api.QueryTimeout]; text != "" { // no request takes long here
		if d, err := time.ParseDuration(text); err != nil || d < api.MinTimeout || d > api.MaxTimeout {
			return nil, badParameter(api.QueryTimeout, "must be a duration from 1ms to 1m")
		}
	}
	return values, nil
}

func badParameter(name, detail string) error {
	return &api.InvalidError{Where: "query parameter " + strconv.Quote(name), Detail: detail}
}

// flag returns a boolean parameter; the default is false.
func flag(values map[string]string, name string) (bool, error) {
	if v := values[name]; v != "" && v != "true" && v != "false" {
		return false, badParameter(name, "must be true or false")
	}
	return values[name] == "true", nil
}

// life returns the parameters ttl and keepttl.
func life(values map[string]string) (ttl time.Duration, keep bool, err error) {
	if text := values[api.QueryTTL]; text != "" {
		ttl, err = time.ParseDuration(text)
		if err != nil || ttl < api.MinTTL || ttl > api.MaxTTL {
			return 0, false, badParameter(api.QueryTTL, "must be a duration from 1ms to 87600h, such as 30s or 1h30m")
		}
	}
	keep, err = flag(values, api.QueryKeepTTL)
	if err == nil && keep && ttl != 0 {
		err = badParameter(api.QueryKeepTTL, "cannot be combined with ttl")
	}
	return ttl, keep, err
}

// tags is the value of If-Match or If-None-Match.
type tags struct {
	given bool
	any   bool     // *
	list  []string // without W/ and quotes; weak tags begin with a space, which no strong tag contains
}

// conditional returns a conditional header of r.
func conditional(r *http.Request, name string) (tags, error) {
	lines := r.Header[name]
	t := tags{given: len(lines) > 0}
	for element := range strings.SplitSeq(strings.Join(lines, ","), ",") {
		element = strings.TrimSpace(element)
		strong, weak := strings.CutPrefix(element, "W/")
		switch {
		case element == "":
		case element == "*":
			t.any = true
		case len(strong) < 2 || strong[0] != '"' || strong[len(strong)-1] != '"' || strings.ContainsAny(strong, " \t"):
			return t, &api.InvalidError{Where: "header " + name, Detail: `has an entity tag without quotes; use "17"`}
		case weak:
			t.list = append(t.list, " "+strong[1:len(strong)-1])
		default:
			t.list = append(t.list, strong[1:len(strong)-1])
		}
	}
	if t.given && t.any == (len(t.list) > 0) {
		return t, &api.InvalidError{Where: "header " + name, Detail: "must contain * or entity tags"}
	}
	return t, nil
}

// match reports whether t contains the version, 0 for an absent key. Weak tags match only if weak is set.
func (t *tags) match(v api.Version, weak bool) bool {
	tag := strconv.FormatUint(uint64(v), 10)
	return v != 0 && (t.any || slices.Contains(t.list, tag) || weak && slices.Contains(t.list, " "+tag))
}

// checkWrite checks the conditions of a write on the key's current version, 0 if it does not exist.
func checkWrite(r *http.Request, present api.Version) error {
	match, err := conditional(r, api.HeaderIfMatch)
	if err != nil {
		return err
	}
	noneMatch, err := conditional(r, api.HeaderIfNoneMatch)
	if err != nil {
		return err
	}
	if match.given && !match.match(present, false) || noneMatch.match(present, true) {
		return &api.ConditionError{Version: present}
	}
	return nil
}
