package server

import (
	"cmp"
	"context"
	"net/http"
	"strconv"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/internal/load/admission"
	"github.com/ringkv/ringkv/internal/load/budget"
	"github.com/ringkv/ringkv/internal/load/traffic"
)

const (
	keyPrefix = api.PathKV + "/"
	keyPath   = keyPrefix + "{key}"
)

// keyHandler answers requests for single keys.
type keyHandler struct {
	cfg          *Config
	store        Store
	txns         Transactor // for writes with an idempotency key; may be nil
	reservations *reservationHandler
	bodies       *bodies
	ctx          context.Context //nolint:containedctx // ends when the server stops
}

// get answers GET and HEAD /v1/kv/{key}.
func (h *keyHandler) get(c *echo.Context) error {
	r := c.Request()
	key, keyErr := permittedKey(r, keyPrefix, 0, mayRead)
	q := parseQuery(r.URL.RawQuery, getParams)
	consistency, timeout := q.consistency(api.Stale), q.timeout(h.cfg.RequestTimeout)
	cond, condErr := parseReadCondition(r.Header)
	if err := cmp.Or(keyErr, q.err, condErr); err != nil {
		return err
	}
	h.cfg.allowTimeout(c, timeout)
	limited, cancel := context.WithTimeout(r.Context(), timeout)
	defer cancel()
	ctx := budget.NewContext(limited, h.bodies.memory.Clients)
	defer ctx.Claim.Release()
	var item keys.Item
	err := admitted(ctx, admission.Get, traffic.Keys{Read: 1}, func() error {
		return readWithMemory(ctx, func() (err error) {
			item, err = h.store.Get(ctx, key, consistency)
			return err
		})
	})
	if err != nil {
		return err
	}
	ctx.Claim.Set(int64(len(item.Value)))
	defer evictIfSlow(c, &ctx.Claim)()
	return answerItem(c, &item, &cond)
}

// answerItem sends item, unless the conditions lead to 304 or 412. For an absent key the status is 404 whatever the
// conditions are (RFC 9110, 13.2.1).
func answerItem(c *echo.Context, item *keys.Item, cond *readCondition) error {
	status := http.StatusOK
	if cond.match.present || cond.noneMatch.present {
		status = cond.status(strconv.FormatUint(uint64(item.Version), 10))
	}
	if status == http.StatusPreconditionFailed {
		return &api.ConditionError{Version: api.Version(item.Version)}
	}
	w := c.Response()
	setItemHeader(w.Header(), item, status)
	w.WriteHeader(status)
	if status == http.StatusOK && c.Request().Method != http.MethodHead {
		_, _ = w.Write(item.Value) // fails only if the client has disconnected
	}
	return nil
}

// setItemHeader sets the headers of a response with item. It builds all texts in one string, and all values in one
// slice: two allocations instead of ten. Cache-Control stays no-store: versions count only within one cluster, so a cache
// could revalidate the value of an earlier one.
func setItemHeader(h http.Header, item *keys.Item, status int) {
	var space [96]byte
	text := api.Version(item.Version).AppendETag(space[:0])
	tag := len(text)
	text = strconv.AppendUint(text, uint64(item.Partition), 10)
	partition := len(text)
	text = strconv.AppendInt(text, int64(len(item.Value)), 10)
	length := len(text)
	if item.TTL > 0 {
		text = strconv.AppendInt(text, api.TTLMillis(item.TTL), 10)
	}
	all := string(text)
	mediaType, coding := keyformat.SplitMediaType(item.ContentType)
	values := []string{all[:tag], all[tag:partition], all[partition:length], all[length:], mediaType}

	h[api.HeaderETag] = values[0:1:1]
	h[api.HeaderPartition] = values[1:2:2]
	if item.TTL > 0 {
		h[api.HeaderTTLMs] = values[3:4:4]
	}
	if status != http.StatusOK {
		return
	}
	h[headerContentLength] = values[2:3:3]
	h[headerNoSniff] = valueNoSniff
	if coding != "" {
		h[api.HeaderContentEncoding] = []string{coding}
	}
	if mediaType == "" {
		values[4] = api.TypeOctetStream
	} else if mediaType != api.TypeOctetStream {
		// If a browser opens a stored page, its scripts must not have access to this origin.
		h[headerSecurityPolicy] = valueSandbox
	}
	h[api.HeaderContentType] = values[4:5:5]
}
