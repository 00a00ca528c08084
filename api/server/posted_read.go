package server

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/load/budget"
)

// This file has what the reads with the method POST share: queries, totals and filtered listings.

// postsToRead reports whether a POST to a path writes nothing.
func postsToRead(path string) bool {
	return isIndexQuery(path) || path == api.PathTotals || path == api.PathList
}

// isIndexQuery reports whether a path is that of a query.
func isIndexQuery(path string) bool {
	rest, ok := strings.CutPrefix(path, api.PathIndexes+"/")
	return ok && strings.HasSuffix(rest, "/"+api.IndexQueryPath)
}

// readRequest decodes the body of a POST that only reads. An empty one has no members.
func readRequest[T any](c *echo.Context, b *bodies, claim *budget.Claim, decode func([]byte) (T, error)) (none T, _ error) {
	if err := noQuery(c.Request()); err != nil {
		return none, err
	}
	body, err := b.readBody(c, b.jsonBody(), claim, nil)
	if err != nil {
		return none, err
	}
	if len(body) == 0 {
		body = []byte("{}")
	}
	return decode(body)
}

// answerWithin calls answer for a query or a total, with the timeout from its body. Its header may shorten that. It sets the context of
// memory. After errIndexDropped it calls answer once more, because the name may belong to a new index.
func (c *Config) answerWithin(e *echo.Context, memory *budget.Context, timeout time.Duration, answer func() error) error {
	timeout, err := shortenTimeout(e.Request().Header, timeout)
	if err != nil {
		return err
	}
	c.allowTimeout(e, timeout)
	ctx, cancel := context.WithTimeout(e.Request().Context(), timeout)
	defer cancel()
	memory.Context = ctx
	if err := answer(); !errors.Is(err, errIndexDropped) {
		return err
	}
	return answer()
}

// errIndexDropped is returned when the index of a query turns out to be dropped after this node has found it.
var errIndexDropped = errors.New("the index was dropped")
