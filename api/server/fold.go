package server

import (
	"bytes"

	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/storage"
)

// fold replaces the items in folders by the prefixes of those. It advances l.position behind the folder of the last item.
func (l *listRequest) fold(all []keys.Item) (items []keys.Item, prefixes [][]byte) {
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
	members := make(map[string][]string)
	for _, p := range prefixes {
		if text, b64 := textOrBase64(p); b64 == "" {
			members["prefixes"] = append(members["prefixes"], text)
		} else {
			members["prefixes_b64"] = append(members["prefixes_b64"], b64)
		}
	}
	return append(append(append(dst, ','), mustJSON(members)[len("{"):]...), '\n')
}
