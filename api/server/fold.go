package server

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"slices"
	"unicode/utf8"

	"github.com/labstack/echo/v4"

	"github.com/ringkv/ringkv/api"
)

// foldedPage is a page whose keys are folded at the delimiter.
type foldedPage struct {
	items    []Item
	prefixes [][]byte
}

// listFolded answers GET /v1/kv?delimiter=.
func (s *Server) listFolded(c echo.Context, l *listing) error {
	res, err := s.page(c.Request(), l, l.limit)
	if err != nil {
		return err
	}
	page := l.fold(res.Items)
	buf := s.buffer()
	defer s.release(buf)
	items, values := detachItems(page.items, l.keysOnly)
	*buf = appendPage((*buf)[:0], items, l)
	if len(page.prefixes) > 0 {
		*buf = appendPrefixes((*buf)[:len(*buf)-len("}\n")], page.prefixes)
	}
	return s.writeAnswer(c, &l.memory, 0, *buf, values)
}

// fold replaces the items in folders by their prefixes. It advances l.position behind the folder of the last item.
func (l *listing) fold(items []Item) (page foldedPage) {
	var last []byte // the prefix of the item before
	for i := range items {
		key := items[i].Key
		if last != nil && bytes.HasPrefix(key, last) {
			continue
		}
		if last = l.prefixOf(key); last == nil {
			page.items = append(page.items, items[i])
		} else {
			page.prefixes = append(page.prefixes, last)
		}
	}
	if last != nil && bytes.HasPrefix(l.position, last) {
		l.skip(last)
	}
	return page
}

// prefixOf returns a key up to the first delimiter behind the listing's prefix, nil if there is none.
func (l *listing) prefixOf(key []byte) []byte {
	at := bytes.Index(key[len(l.prefix):], []byte(l.delimiter))
	if at < 0 {
		return nil
	}
	return slices.Clone(key[:len(l.prefix)+at+len(l.delimiter)])
}

// skip advances l.position behind all keys with a prefix; it is nil if nothing is left.
func (l *listing) skip(prefix []byte) {
	if l.reverse {
		l.position = prefix
	} else {
		l.position = prefixEnd(string(prefix))
	}
	if l.position == nil {
		return
	}
	if low, high := l.bounds(); high != nil && bytes.Compare(low, high) >= 0 {
		l.position = nil
	}
}

// appendPrefixes appends prefixes and the end of the page.
func appendPrefixes(dst []byte, prefixes [][]byte) []byte {
	var rest api.ListPage
	for _, p := range prefixes {
		if utf8.Valid(p) {
			rest.Prefixes = append(rest.Prefixes, string(p))
		} else {
			rest.PrefixesB64 = append(rest.PrefixesB64, base64.StdEncoding.EncodeToString(p))
		}
	}
	for name, list := range map[string][]string{"prefixes": rest.Prefixes, "prefixes_b64": rest.PrefixesB64} {
		if text, err := json.Marshal(list); err == nil && list != nil {
			dst = append(append(append(dst, `,"`...), name...), `":`...)
			dst = append(dst, text...)
		}
	}
	return append(dst, "}\n"...)
}
