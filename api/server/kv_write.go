package server

import (
	"net/http"
	"strconv"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/mediatype"
	"github.com/ringkv/ringkv/internal/budget"
	"github.com/ringkv/ringkv/ring"
)

// putKey answers PUT /v1/kv/{key}.
func (s *Server) putKey(c echo.Context) error {
	r := c.Request()
	p, timeout, err := s.parsePut(r.URL.RawQuery)
	if err != nil {
		return err
	}
	if p.Cond, err = parseCondition(r.Header); err != nil {
		return err
	}
	if p.ContentType, err = contentType(r.Header); err != nil {
		return err
	}
	coding, err := contentCoding(r.Header)
	if err != nil {
		return err
	}
	p.ContentType = mediatype.Join(p.ContentType, coding)
	// A small value shares an allocation with the key.
	if p.Key, err = keyOf(r.URL, keyPrefix, bodyHint(r, putMemory)); err != nil {
		return err
	}
	if err := mayChange(r, p.Key); err != nil {
		return err
	}
	claim := budget.Claim{Pool: s.memory.Clients}
	defer claim.Release()
	if p.Value, err = s.readValue(c, &claim, p.Key[len(p.Key):]); err != nil {
		return err
	}
	s.allowTimeout(c, timeout)
	p.Key = p.Key[:len(p.Key):len(p.Key)]
	if r.Header[api.HeaderIdempotencyKey] != nil {
		if err := s.putOnce(c, &p, timeout); !ignoresKey(err) {
			return err
		}
	}
	ctx := s.contexts.open(r.Context(), timeout)
	res, err := s.store.Put(ctx, p)
	s.contexts.close(ctx)
	if err != nil {
		return err
	}
	return s.answerPut(c, res)
}

func (s *Server) answerPut(c echo.Context, res WriteResult) error {
	var space [48]byte
	text := api.Version(res.Version).AppendETag(space[:0])
	tag := len(text)
	text = strconv.AppendUint(text, uint64(res.Partition), 10)
	partition := len(text)
	all := string(append(text, '0'))
	values := []string{all[:tag], all[tag:partition], all[partition:]}

	w := c.Response()
	h := w.Header()
	h[api.HeaderETag] = values[0:1:1]
	h[api.HeaderPartition] = values[1:2:2]
	h[headerContentLength] = values[2:3:3]
	status := http.StatusOK
	if res.Created {
		status = http.StatusCreated
	}
	w.WriteHeader(status)
	return nil
}

// deleteKey answers DELETE /v1/kv/{key}.
func (s *Server) deleteKey(c echo.Context) error {
	r := c.Request()
	key, err := keyOf(r.URL, keyPrefix, 0)
	if err != nil {
		return err
	}
	if err := mayChange(r, key); err != nil {
		return err
	}
	q, err := parseQuery(r.URL.RawQuery, deleteParams)
	if err != nil {
		return err
	}
	timeout, err := s.timeout(&q)
	if err != nil {
		return err
	}
	cond, err := parseCondition(r.Header)
	if err != nil {
		return err
	}
	s.allowTimeout(c, timeout)
	d := Delete{Key: key, Cond: cond}
	if r.Header[api.HeaderIdempotencyKey] != nil {
		if err := s.deleteOnce(c, &d, timeout); !ignoresKey(err) {
			return err
		}
	}
	ctx := s.contexts.open(r.Context(), timeout)
	res, err := s.store.Delete(ctx, d)
	s.contexts.close(ctx)
	if err != nil {
		return err
	}
	return s.answerDelete(c, res.Partition, res.Version != 0)
}

func (s *Server) answerDelete(c echo.Context, partition ring.PartitionID, existed bool) error {
	w := c.Response()
	h := w.Header()
	h[api.HeaderPartition] = []string{strconv.Itoa(int(partition))}
	if h[api.HeaderExisted] = s.fixed.yes; !existed {
		h[api.HeaderExisted] = s.fixed.no
	}
	w.WriteHeader(http.StatusNoContent)
	return nil
}

// mayChange returns an api.ErrForbidden unless the sender of r may write the key. A condition tells something about the key, so it
// needs the right to read as well.
func mayChange(r *http.Request, key []byte) error {
	if err := mayWrite(r, key); err != nil {
		return err
	}
	if len(r.Header[api.HeaderIfMatch])+len(r.Header[api.HeaderIfNoneMatch]) > 0 {
		return mayRead(r, key)
	}
	return nil
}

// parsePut parses the query of a PUT: the TTL options, and the request's timeout.
func (s *Server) parsePut(rawQuery string) (p Put, timeout time.Duration, err error) {
	q, err := parseQuery(rawQuery, putParams)
	if err != nil {
		return p, 0, err
	}
	if p.TTL, err = q.ttl(); err != nil {
		return p, 0, err
	}
	if p.KeepTTL, err = q.flag(api.QueryKeepTTL); err != nil {
		return p, 0, err
	}
	if p.KeepTTL && p.TTL != 0 {
		return p, 0, invalidParam(api.QueryKeepTTL, "cannot be combined with ttl")
	}
	timeout, err = s.timeout(&q)
	return p, timeout, err
}

// contentType returns the media type to store, exactly as the client sent it.
func contentType(header http.Header) (string, error) {
	lines := header[api.HeaderContentType]
	switch {
	case len(lines) == 0 || (len(lines) == 1 && lines[0] == ""):
		return api.TypeOctetStream, nil
	case len(lines) > 1:
		return "", &api.InvalidError{Where: "header Content-Type", Detail: "appears more than once"}
	default:
		return lines[0], checkLimit("header Content-Type", len(lines[0]), api.MaxContentTypeBytes)
	}
}
