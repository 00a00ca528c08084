package badgerdb

import "os"

// span is a part of a file.
type span struct{ at, size int }

// pageCache is a reader that knows which of its pages the operating system has in memory.
type pageCache interface {
	// cachedPages has an element for each page of a span that starts at a page. Its lowest bit is set if the page is cached.
	cachedPages(s span) ([]byte, error)
	evict(s span)
}

// probePageCache warns once if the system does not tell which pages are cached. A filter of system calls can cause that.
func (s *store) probePageCache(f reader) {
	s.pageCacheProbed.Do(func() {
		cache, ok := f.(pageCache)
		if !ok {
			return
		}
		if _, err := cache.cachedPages(span{size: 1}); err != nil {
			s.logger.Warn("the system call mincore fails, so scrubs and backups fill the page cache; allow it, in systemd by SystemCallFilter",
				"err", err)
		}
	})
}

// splitCached returns the pages of a span that are in the page cache, and the others. If that is unknown, all count as cached.
func splitCached(f reader, s span) (cached, absent []span) {
	cache, ok := f.(pageCache)
	if !ok {
		return []span{s}, nil
	}
	pageBytes := os.Getpagesize()
	start := s.at / pageBytes * pageBytes
	pages, err := cache.cachedPages(span{start, s.at + s.size - start})
	if err != nil {
		return []span{s}, nil
	}
	for i, state := range pages {
		list := &absent
		if state&1 != 0 {
			list = &cached
		}
		if i == 0 || state&1 != pages[i-1]&1 {
			*list = append(*list, span{at: start + i*pageBytes})
		}
		(*list)[len(*list)-1].size += pageBytes
	}
	return cached, absent
}

// readInBackground is readAt, and evicts the pages that it has brought into the page cache.
func readInBackground(f reader, path string, dst []byte, at int) error {
	if m, ok := f.(*mappedReader); ok { // a mapped page is not evicted
		f = m.osReader
	}
	_, absent := splitCached(f, span{at, len(dst)})
	err := readAt(f, path, dst, at)
	if cache, ok := f.(pageCache); ok {
		for _, s := range absent {
			cache.evict(s)
		}
	}
	return err
}
