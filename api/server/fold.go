package server

import (
	"bytes"
	"encoding/base64"
	"encoding/json"
	"unicode/utf8"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/storage"
)

// fold replaces the items in folders by the prefixes of those. It advances l.position behind the folder of the last item.
func (l *listing) fold(all []Item) (items []Item, prefixes [][]byte) {
	if l.delimiter == "" {
		return all, nil
	}
	folders := storage.Folders{Delimiter: l.delimiter, PrefixBytes: len(l.prefix)}
	var last []byte // the folder of the item before
	for _, item := range all {
		if last != nil && bytes.HasPrefix(item.Key, last) {
			continue
		}
		if last = folders.Of(item.Key); last == nil {
			items = append(items, item)
		} else {
			prefixes = append(prefixes, last)
		}
	}
	if last != nil && bytes.HasPrefix(l.position, last) {
		l.position = storage.PastFolder(last, l.reverse)
		if low, high := l.bounds(); high != nil && bytes.Compare(low, high) >= 0 {
			l.position = nil
		}
	}
	return items, prefixes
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
