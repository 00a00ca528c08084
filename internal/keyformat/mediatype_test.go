package keyformat

import "testing"

// A PUT can store each of these texts. Replicas split them while they apply log entries, so no result may change.
func TestSplit(t *testing.T) {
	for _, c := range []struct{ stored, mediaType, coding string }{
		{``, ``, ``},
		{`a/b; q="1"`, `a/b; q="1"`, ``},
		{`a/b; ringkv-content-encoding="gzip"`, `a/b`, `gzip`},
		{`a/b; q="1"; ringkv-content-encoding="gzip, br"`, `a/b; q="1"`, `gzip, br`},
		{`a/b; ringkv-content-encoding="gzip"; q="1"`, `a/b; ringkv-content-encoding="gzip"; q="1"`, ``},
		{`a/b; ringkv-content-encoding=""`, `a/b; ringkv-content-encoding=""`, ``},
		{`a/b; ringkv-content-encoding="gzip`, `a/b; ringkv-content-encoding="gzip`, ``},
		{`a/b; ringkv-content-encoding="`, `a/b; ringkv-content-encoding="`, ``},
	} {
		if mediaType, coding := SplitMediaType(c.stored); mediaType != c.mediaType || coding != c.coding {
			t.Errorf("Split(%q) = %q, %q; want %q, %q", c.stored, mediaType, coding, c.mediaType, c.coding)
		}
	}
}
