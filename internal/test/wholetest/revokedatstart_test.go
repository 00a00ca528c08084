//go:build unix

package wholetest

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api/client"
)

// A token was revoked a minute ago. A node that starts now reaches the leader of the metadata group, and must not let the token write.
func TestRevokedTokenDoesNotWriteAtANodeThatStarts(t *testing.T) {
	for name, replicas := range map[string]int{"it was down": 3, "it has refused the token, behind a relay": 1} {
		t.Run(name, func(t *testing.T) {
			securedScript(t, 4, replicas, func(w *world) {
				leader, n := w.metaRoles()
				revoked, app := w.newAppToken(n)
				if replicas == 1 { // no other voter can take over
					w.cutBetween([]*node{leader}, []*node{n})
					w.pass(10 * time.Second)
					w.refusesInTime(app, revoked, leader)
					w.kill(n, false)
				} else {
					w.kill(n, false)
					w.must(leader.admin.RevokeToken(w.within(patience), revoked.ID))
				}
				w.pass(time.Minute)
				w.start(n)
				app = w.clientWith(&token{Token: revoked}, n)
				started, puts, last := w.now(), 0, time.Duration(0)
				for i := 0; w.now() < started+8*time.Second; i++ {
					if _, err := app.Put(w.within(time.Second), fmt.Sprint("k", i), nil); err == nil {
						puts, last = puts+1, w.now()-started
					}
					time.Sleep(20 * time.Millisecond)
				}
				if puts > 0 {
					w.fail("the revoked token has written %d keys, the last one %v after the start", puts, last)
				}
			})
		})
	}
}

// The replica of a node that starts lacks the token. The node must not call it unknown, because clients do not repeat that.
func TestNewTokenIsNotRefusedAtANodeThatStarts(t *testing.T) {
	securedScript(t, 4, 3, func(w *world) {
		leader, n := w.metaRoles()
		w.kill(n, false)
		created := w.addToken(leader)
		w.pass(time.Minute)
		w.start(n)
		for started := w.now(); ; w.pass(20 * time.Millisecond) {
			err := w.useToken(created, n)
			if err == nil {
				return
			}
			if errors.Is(err, client.ErrUnauthorized) || w.now() > started+revocationTime {
				w.fail("%v after the start, a valid token gets %v", w.now()-started, err)
				return
			}
		}
	})
}
