package target

import (
	"bytes"
	"errors"
	"io/fs"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/internal/test/s3test"
)

// The outage that ends the upload fails its abort too.
func TestPartsAfterAnOutage(t *testing.T) {
	withMock(t, func(t *testing.T, m *s3test.Mock, b Target) {
		content := make([]byte, 2*minPart)
		outage := s3test.Refuse(http.StatusServiceUnavailable, "ServiceUnavailable")
		m.Fail("part", 1, m.Answer)
		m.Fail("part", 1<<30, outage)
		m.Fail("abort", 1<<30, outage)
		if b.Put(t.Context(), "2030-01-31/first", bytes.NewReader(content), 0) == nil {
			t.Fatal("the upload has outlasted the outage")
		}
		m.Recover()
		must(t, b.Put(t.Context(), "2030-01-31/second", bytes.NewReader(content), 0))
		for key, u := range m.Uploads {
			t.Errorf("after the next full backup, the bucket still has %d bytes of %s", len(u.Parts[1].Content), key)
		}
	})
}

func TestOnlyAbandonedUploadsAreRemoved(t *testing.T) {
	withMock(t, func(t *testing.T, m *s3test.Mock, b Target) {
		m.PageSize = 2
		yesterday := time.Now().Add(-24 * time.Hour)
		old := s3test.Part{Stored: yesterday}
		m.Uploads = map[string]*s3test.Upload{
			"shop/1-killed":            {Began: yesterday, Parts: map[int]s3test.Part{1: old, 2: old, 3: old}},
			"shop/2-running":           {Began: yesterday, Parts: map[int]s3test.Part{1: old, 2: old, 3: {Stored: time.Now().Add(-assemblyTime)}}},
			"shop/3-begun":             {Began: time.Now()},
			"shop/4-foreign":           {Began: yesterday},
			"shop/5-killed-at-once":    {Began: yesterday},
			"shop-2/of-another-target": {Began: yesterday},
		}
		must(t, b.RemoveAbandoned(t.Context(), func(name string) bool { return !strings.HasSuffix(name, "foreign") }))
		want := []string{"shop-2/of-another-target", "shop/2-running", "shop/3-begun", "shop/4-foreign"}
		if left := slices.Sorted(maps.Keys(m.Uploads)); !slices.Equal(left, want) {
			t.Errorf("uploads %v, want %v", left, want)
		}
	})
}

func TestRefusedSearchForUploads(t *testing.T) {
	withMock(t, func(t *testing.T, m *s3test.Mock, b Target) {
		m.Fail("list uploads", 1, s3test.Refuse(http.StatusForbidden, "AccessDenied"))
		if err := b.RemoveAbandoned(t.Context(), anyName); !errors.Is(err, fs.ErrPermission) || errors.Is(err, ErrCredentials) {
			t.Errorf("without the permission: %v", err)
		}
		m.Fail("list uploads", 1, s3test.Refuse(http.StatusNotImplemented, "NotImplemented"))
		must(t, b.RemoveAbandoned(t.Context(), anyName))
	})
}
