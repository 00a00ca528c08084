//go:build unix

package redis_test

import (
	"net/http"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api"
)

// TestEveryRouteNeedsItsRight in api/server checks the status of each HTTP route for such a token.
func TestTokenThatMayOnlyBackUpChangesNoKey(t *testing.T) {
	s, clientTLS := secured(t)
	inCluster(t, s, func(c *testCluster) {
		c.dialTLS(clientTLS).run("AUTH "+operator+" → +OK", "SET "+journalKey+" 1 → +OK")
		stored := func() string { return c.http("GET", api.PathKV, "").Body.String() }
		before := stored()
		if !strings.Contains(before, journalKey) {
			t.Fatalf("the keys are %s", before)
		}

		token := c.newToken(`{"name":"archiver","backup":true}`).Token
		c.changeByEveryRoute(token, journalKey)
		r := c.dialTLS(clientTLS)
		r.run("AUTH "+token+" → +OK", "GET "+journalKey+" → -NOPERM…", "KEYS * → *[]")
		if n := changeByEveryCommand(r, journalKey); n < 30 {
			t.Errorf("only %d commands write", n)
		}
		if after := stored(); after != before {
			t.Errorf("the keys were %s, and are %s", before, after)
		}
	})
}

func TestRefusedBackupNamesTheRemedy(t *testing.T) {
	s, _ := secured(t)
	inCluster(t, s, func(c *testCluster) {
		w := c.send(0, c.newToken(`{"name":"reader","read_all":true}`).Token, "POST", api.PathBackup, "")
		const want = `lacks the permission \"backup\": use a token from ringkv token create NAME --backup`
		if w.Code != http.StatusForbidden || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%d %s", w.Code, w.Body)
		}
	})
}
