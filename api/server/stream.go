package server

import (
	"errors"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/load/traffic"
	"github.com/ringkv/ringkv/internal/routine"
)

// maxSnapshotStreams limits the streams that keep views open: the engines of all nodes cannot reclaim what those show. Config.WriteTimeout
// ends one whose client stalls.
const maxSnapshotStreams = 16

// stream sends a listing page by page: one item per line, and an end line. It sends nothing before the first page is
// complete, so that errors until then are problem documents. After a later error it closes the connection; the client
// notices that the end line is missing.
func (h *listHandler) stream(c *echo.Context, l *listRequest) error {
	if l.snapshot {
		defer h.snapshotStreams.Add(-1)
		if h.snapshotStreams.Add(1) > maxSnapshotStreams {
			return &api.QuotaError{What: "streams with consistency=snapshot on this node", Limit: maxSnapshotStreams}
		}
		l.views = new(listing.SnapshotStream)
		defer l.views.Close()
	}
	traffic.Of(c.Request().Context()).Waited(traffic.ByDesign)
	_, long := h.access.beginLong(c) // a page has its own time limit
	return long.end(h.streamPages(c, l, long))
}

func (h *listHandler) streamPages(c *echo.Context, l *listRequest, long *longRequest) error {
	r := c.Request()
	buf := h.bodies.buffer()
	defer h.bodies.release(buf)
	credential := h.access.credential(r)
	for count := 0; ; {
		if credential != "" && l.continued {
			if _, err := h.access.authenticate(r.Context(), credential); err != nil {
				return err
			}
		}
		res, err := h.page(r, l, l.remaining(count))
		for since := time.Now(); l.continued && l.mayRepeat(err) && l.mayWait(r, since, h.cfg.WriteTimeout); {
			routine.Sleep(r.Context(), overloadPause)
			res, err = h.page(r, l, l.remaining(count))
		}
		if err != nil {
			return err
		}
		count, l.continued = count+len(res.Items), true
		last := l.position == nil || l.remaining(count) == 0
		items, values := detachItems(res.Items, l.keysOnly)
		*buf = appendLines((*buf)[:0], items, l.keysOnly)
		if last {
			*buf = appendEnd(*buf, count, l.misfits)
		}
		long.allowWrite(h.cfg.WriteTimeout)
		l.memory.Claim.Set(values.memory(*buf))
		stop := evictIfSlow(c, &l.memory.Claim)
		err = h.bodies.writeChunk(c, long.conn, *buf, values)
		if stop(); err != nil || last {
			return err
		}
	}
}

// mayRepeat reports whether a stream asks for a page again after an error. A client cannot continue a snapshot, so that also waits for
// other nodes that are overloaded.
func (l *listRequest) mayRepeat(err error) bool {
	return errors.Is(err, errNoMemory) || isNotAdmitted(err) || l.snapshot && errors.Is(err, api.ErrOverloaded)
}

// mayWait reports whether a stream that has begun goes on waiting. It cannot be refused any more, only broken off.
func (l *listRequest) mayWait(r *http.Request, since time.Time, limit time.Duration) bool {
	return r.Context().Err() == nil && time.Since(since) < limit && (l.until.IsZero() || time.Now().Before(l.until))
}

// remaining returns the size limit for the next page after count items.
func (l *listRequest) remaining(count int) int {
	if l.limit == 0 {
		return api.LongPageItems
	}
	return l.limit - count
}

// appendLines appends items with their media types, so that an export can be imported unchanged.
func appendLines(dst []byte, items []keys.Item, keysOnly bool) []byte {
	for i := range items {
		wire := wireItem(&items[i], keysOnly)
		if wire.ContentType = items[i].ContentType; wire.ContentType == api.TypeOctetStream {
			wire.ContentType = ""
		}
		dst = append(wire.AppendJSON(dst), '\n')
	}
	return dst
}

func appendEnd(dst []byte, count int, misfits api.Misfits) []byte {
	dst = append(dst, `{"end":true,"count":`...)
	dst = strconv.AppendInt(dst, int64(count), 10)
	return append(appendMisfits(dst, misfits), "}\n"...)
}

// wantsStream reports whether the Accept header asks for a stream: it contains the media type of streams, with at
// least the weight of JSON (RFC 9110, 12.5.1). Wildcards select a page.
func wantsStream(accept []string) bool {
	var lines, page float64
	for _, line := range accept {
		for element := range strings.SplitSeq(line, ",") {
			switch mediaType, q := parseRange(element); mediaType {
			case api.TypeNDJSON:
				lines = q
			case api.TypeJSON:
				page = q
			}
		}
	}
	return lines > 0 && lines >= page
}

// parseRange parses a media range of an Accept header. It returns the type in lower case and the weight, which is 1
// if it is absent or invalid.
func parseRange(element string) (mediaType string, q float64) {
	mediaType, params, _ := strings.Cut(element, ";")
	q = 1
	for param := range strings.SplitSeq(params, ";") {
		name, value, _ := strings.Cut(strings.TrimSpace(param), "=")
		if !strings.EqualFold(name, "q") {
			continue
		}
		if weight, err := strconv.ParseFloat(value, 64); err == nil && weight >= 0 && weight <= 1 {
			q = weight
		}
	}
	return strings.ToLower(strings.TrimSpace(mediaType)), q
}
