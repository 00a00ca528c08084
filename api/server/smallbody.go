package server

import (
	"net/http"

	"github.com/ringkv/ringkv/api"
)

// readSmallBody reads a body of up to limit bytes. It reads nothing of one whose declared length is greater. Errors: as readBody.
func readSmallBody(r *http.Request, limit int) ([]byte, error) {
	if r.ContentLength > int64(limit) {
		return nil, &api.LimitError{What: "body", Limit: int64(limit), Actual: r.ContentLength}
	}
	body, err := readAll(r.Body, make([]byte, 0, 512), limit)
	if err != nil {
		return nil, bodyError(err)
	}
	if len(body) > limit {
		return nil, &api.LimitError{What: "body", Limit: int64(limit)}
	}
	return body, nil
}
