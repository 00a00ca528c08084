package target

import (
	"net/http"
	"testing"
	"testing/synctest"

	"github.com/ringkv/ringkv/internal/test/s3test"
)

const mockURL = "s3://backups/shop?region=r&endpoint=http://127.0.0.1:1"

var mockEnv = []string{"AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b"}

// serve returns a bucket whose connections all lead to a handler.
func serve(t *testing.T, h http.Handler) Target {
	b, err := NewBucket(mockURL, environment(mockEnv...), s3test.Pipes(t, h))
	must(t, err)
	return b
}

func withMock(t *testing.T, test func(*testing.T, *s3test.Mock, Target)) {
	synctest.Test(t, func(t *testing.T) {
		m := s3test.NewMock()
		test(t, m, serve(t, m))
	})
}

func anyName(string) bool { return true }
