package server

import (
	"cmp"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
)

// maxParams is the highest number of parameters of a route.
const maxParams = 10

// paramNames are the parameters of a route. The lists are variables, because a literal at the call would allocate for
// each request.
type paramNames []string

//nolint:gochecknoglobals // constants in all but name
var (
	getParams    = paramNames{api.QueryConsistency, api.QueryTimeout}
	putParams    = paramNames{api.QueryTTL, api.QueryKeepTTL, api.QueryTimeout}
	deleteParams = paramNames{api.QueryTimeout}
	listParams   = paramNames{
		api.QueryPrefix, api.QueryStart, api.QueryEnd, api.QueryLimit, api.QueryCursor, api.QueryKeysOnly, api.QueryTimeout,
		api.QueryReverse, api.QueryDelimiter, api.QueryConsistency,
	}
	locateParams  = paramNames{api.QueryKey}
	statsParams   = paramNames{api.QueryMinutes}
	watchParams   = paramNames{api.QueryPrefix, api.QueryCursor, api.QueryKey, api.QueryInitial}
	backupParams  = paramNames{api.QueryPrefix}
	importParams  = paramNames{api.QueryPrefix, api.QueryInto, api.QueryEffects, api.QueryIgnoreGroups, api.QueryKeepTTL}
	stepParams    = paramNames{api.QueryFrom, api.QueryTo, api.QueryTime}
	resumeParams  = paramNames{api.QueryForce}
	standbyParams = paramNames{api.QueryBrief}
	promoteParams = paramNames{api.QueryAt}
	lockParams    = paramNames{api.QueryToken}
	groupParams   = paramNames{api.QueryPositions}
)

// query has the parameters of a request: values[i] belongs to names[i], and is "" if absent or empty.
type query struct {
	names   paramNames
	values  [maxParams]string
	seen    [maxParams]bool
	bare    [maxParams]bool // the name stands without "="
	effects []string        // the values of api.QueryEffects, the only parameter that may be repeated
	err     error           // the first *api.InvalidError of parseQuery and the methods; their results are meaningless once it is set
}

// parseQuery parses a form-encoded query with the given parameters. Unknown and repeated parameters and invalid escapes are errors.
func parseQuery(raw string, names paramNames) query {
	q := query{names: names}
	for raw != "" && q.err == nil {
		var pair string
		if pair, raw, _ = strings.Cut(raw, "&"); pair == "" {
			continue
		}
		name, value, err := decodePair(pair)
		switch i := slices.Index(names, name); {
		case err != nil:
			q.err = err
		case len(names) == 0:
			q.invalid(name, "is unknown; this path has no parameters")
		case i < 0:
			q.invalid(name, "is unknown; allowed are "+strings.Join(names, ", "))
		case name == api.QueryEffects:
			q.effects = append(q.effects, value)
		case q.seen[i]:
			q.invalid(name, "appears more than once")
		default:
			q.seen[i], q.values[i], q.bare[i] = true, value, !strings.Contains(pair, "=")
		}
	}
	return q
}

// noQuery returns an *api.InvalidError if r has a query parameter.
func noQuery(r *http.Request) error { return parseQuery(r.URL.RawQuery, nil).err }

// invalid records what is wrong with a parameter, unless q has an error already.
func (q *query) invalid(name, detail string) { q.err = cmp.Or(q.err, invalidParam(name, detail)) }

func decodePair(pair string) (name, value string, err error) {
	name, value, _ = strings.Cut(pair, "=")
	if name, err = url.QueryUnescape(name); err != nil {
		return "", "", &api.InvalidError{Where: "query", Detail: "is malformed: " + err.Error()}
	}
	if value, err = url.QueryUnescape(value); err != nil {
		return "", "", invalidParam(name, "is malformed: "+err.Error())
	}
	return name, value, nil
}

// get returns the value of name, "" if absent. It panics if name was not passed to parseQuery.
func (q *query) get(name string) string { return q.values[slices.Index(q.names, name)] }

// has reports whether name is there, even if it is empty. It panics if name was not passed to parseQuery.
func (q *query) has(name string) bool { return q.seen[slices.Index(q.names, name)] }

// key returns a parameter that is not longer than a key. Its error is an *api.LimitError.
func (q *query) key(name string) string {
	q.err = cmp.Or(q.err, checkLimit("query parameter "+name, len(q.get(name)), api.MaxKeyBytes))
	return q.get(name)
}

// flag returns a boolean parameter; the default is false. A name without "=" is true.
func (q *query) flag(name string) bool {
	text := q.get(name)
	if text != "" && text != "true" && text != "false" {
		q.invalid(name, "must be true or false")
	}
	return text == "true" || q.bare[slices.Index(q.names, name)]
}

// count returns an integer parameter from low to high, fallback if it is absent.
func (q *query) count(name string, fallback, low, high int) int {
	text := q.get(name)
	if text == "" {
		return fallback
	}
	n, err := strconv.ParseUint(text, 10, 31)
	if err != nil || int(n) < low || int(n) > high {
		q.invalid(name, fmt.Sprintf("must be an integer from %d to %d", low, high))
	}
	return int(n)
}

// duration returns a parameter from low to high, 0 if it is absent. rule is the text of the error.
func (q *query) duration(name string, low, high time.Duration, rule string) time.Duration {
	text := q.get(name)
	if text == "" {
		return 0
	}
	d, err := time.ParseDuration(text)
	if err != nil || d < low || d > high {
		q.invalid(name, rule)
	}
	return d
}

// ttl returns the parameter ttl, 0 if it is absent. It is rounded up to milliseconds, so that no key expires early.
func (q *query) ttl() time.Duration {
	ttl := q.duration(api.QueryTTL, api.MinTTL, api.MaxTTL, "must be a duration from 1ms to 87600h, such as 30s or 1h30m")
	return (ttl + time.Millisecond - 1).Truncate(time.Millisecond)
}

// timeout returns the parameter timeout, fallback if it is absent.
func (q *query) timeout(fallback time.Duration) time.Duration {
	const rule = "must be a duration from 1ms to 60s, such as 500ms or 2s"
	return cmp.Or(q.duration(api.QueryTimeout, api.MinTimeout, api.MaxTimeout, rule), fallback)
}

// consistency returns the parameter consistency. other is what the route allows beside the default.
func (q *query) consistency(other api.Consistency) api.Consistency {
	c := cmp.Or(api.Consistency(q.get(api.QueryConsistency)), api.Linearizable)
	if c != api.Linearizable && c != other {
		q.invalid(api.QueryConsistency, "must be linearizable or "+string(other))
	}
	return c
}

func invalidParam(name, detail string) error {
	return &api.InvalidError{Where: "query parameter " + strconv.Quote(name), Detail: detail}
}
