package client

import (
	"bytes"
	"context"
	"errors"
	"math"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/internal/strictjson"
)

// itemPage is a page of a listing or of a query. It has the members of both api.ListPage and api.QueryPage.
type itemPage struct {
	api.ListPage
	Prefix    string `json:"prefix"`
	PrefixB64 string `json:"prefix_b64"`
	indexID   string // from api.HeaderIndex
}

// fetchPage is fetch for a page.
func fetchPage(ctx context.Context, c *Client, cl *call) (itemPage, error) {
	return fetchWith(ctx, c, cl, func(resp *response) (itemPage, error) {
		page, err := decodePage(resp.body)
		page.indexID = resp.index
		return page, err
	})
}

// decodePage returns what json.Unmarshal would. It tries scanPage first, which needs less than half the CPU time. Pages with folders,
// binary data or unknown members fall back to json.Unmarshal.
func decodePage(body []byte) (itemPage, error) {
	if p, err := scanPage(body); err == nil {
		return p, nil
	}
	return unmarshal[itemPage](body)
}

var (
	pageMembers     = [...]string{"items", "next_cursor", "prefix"}
	pageItemMembers = [...]string{"key", "value", "version", "ttl_ms", "size", "content_type"}
)

var errNoKey = errors.New("an item has no key")

// scanPage decodes a page that has only pageMembers and pageItemMembers. The result shares no memory with body.
func scanPage(body []byte) (p itemPage, err error) {
	s := strictjson.New(body)
	_, err = s.Object(pageMembers[:], func(name string) error {
		if name == "items" {
			p.Items = []api.Item{}
			return s.Array(func(i int) error {
				p.Items = append(p.Items, api.Item{})
				return scanItem(s, &p.Items[i])
			})
		}
		text, err := s.Text()
		if name == "prefix" {
			p.Prefix = string(text.Bytes())
		} else {
			p.NextCursor = string(text.Bytes())
		}
		return err
	})
	if err != nil {
		return itemPage{}, err
	}
	return p, s.End()
}

func scanItem(s *strictjson.Scanner, it *api.Item) error {
	_, err := s.Object(pageItemMembers[:], func(name string) (err error) {
		var n int64
		switch name {
		case "key":
			it.Key, err = scanText(s)
		case "value":
			it.Value, err = scanText(s)
		case "version":
			n, err = s.Int(1, math.MaxInt64)
			it.Version = api.Version(n)
		case "ttl_ms":
			n, err = s.Int(1, api.MaxTTL.Milliseconds())
			it.TTL = time.Duration(n) * time.Millisecond
		case "size":
			n, err = s.Int(0, math.MaxInt32)
			it.Size = new(int(n))
		case "content_type":
			var text []byte
			text, err = scanText(s)
			it.ContentType = string(text)
		}
		return err
	})
	if err == nil && len(it.Key) == 0 {
		return errNoKey
	}
	return err
}

// scanText returns a copy, so that a caller who keeps one value does not keep its whole page in memory.
func scanText(s *strictjson.Scanner) ([]byte, error) {
	text, err := s.Text()
	if err != nil {
		return nil, err
	}
	return bytes.Clone(text.Bytes()), nil
}
