package client_test

import (
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

var (
	dueIndex   = api.Index{Name: "due", Prefix: "jobs/", Fields: []api.IndexField{{Field: "/state"}, {Field: "/a~1b/due", Type: "time"}}}
	openJobs   = client.ClaimOptions{Equal: []any{"open"}, Lease: time.Minute}
	jobPattern = `{"state":%q,"a/b":{"due":%q,"n":1.10}}`
)

func putJob(t *testing.T, c *client.Client, key, state string, dueIn time.Duration) {
	t.Helper()
	mustPut(t, c, key, fmt.Sprintf(jobPattern, state, time.Now().Add(dueIn).Format(time.RFC3339)))
}

func TestClaimTakesDueRecordsUntilTheyAreFinished(t *testing.T) {
	for _, own := range []bool{true, false} {
		testnet.Run(t, fmt.Sprint("own index ", own), func(t *testing.T) {
			_, all := nodeAndClient(t, client.Config{})
			c := all.WithPrefix("shop/")
			if own {
				mustCreateIndex(t, c, dueIndex)
			} else {
				mustCreateIndex(t, all, api.Index{Name: "due", Prefix: "shop/jobs/", Fields: dueIndex.Fields})
			}
			putJob(t, c, "jobs/now", "open", -time.Hour)
			putJob(t, c, "jobs/later", "open", 10*time.Second)
			putJob(t, c, "jobs/closed", "closed", -time.Hour)
			mustPut(t, c, "jobs/never", `{"state":"open"}`)
			ctx, cancel := context.WithTimeout(t.Context(), 150*time.Second)
			defer cancel()
			began := time.Now()
			var log []string
			for item, err := range c.Claim(ctx, "due", openJobs) {
				if errors.Is(err, context.DeadlineExceeded) {
					log = append(log, fmt.Sprint("ended ", time.Since(began)))
					continue
				}
				log = append(log, fmt.Sprint(item.Key, " ", time.Since(began).Truncate(time.Second)))
				var job struct {
					Times struct{ Due string } `json:"a/b"`
				}
				err = item.JSON(&job)
				due, _ := time.Parse("2006-01-02T15:04:05.000000Z", job.Times.Due)
				if string(item.Value) != fmt.Sprintf(jobPattern, "open", job.Times.Due) || time.Until(due).Round(time.Second) != time.Minute {
					t.Errorf("%s at %v", item.Value, time.Now())
				}
				if item.Key == "jobs/later" {
					err = c.Delete(ctx, item.Key, client.IfMatch(item.Version))
				}
				if err != nil {
					t.Error(err)
				}
			}
			if got := strings.Join(log, ", "); got != "jobs/now 0s, jobs/later 10s, jobs/now 1m0s, jobs/now 2m0s, ended 2m30s" {
				t.Error(got)
			}
		})
	}
}

func TestClaimSkipsRecordsThatChangedAfterItsPage(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeAndClient(t, client.Config{})
		mustCreateIndex(t, c, dueIndex)
		for i := range 5 {
			putJob(t, c, fmt.Sprint("jobs/", i), "open", -time.Hour)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		claims := 0
		for _, err := range c.Claim(ctx, "due", openJobs) {
			if err == nil {
				claims++
			}
			for i := range 5 {
				putJob(t, c, fmt.Sprint("jobs/", i), "closed", -time.Hour)
			}
		}
		if claims != 1 {
			t.Errorf("%d claims", claims)
		}
	})
}

func TestClaimFollowsAnIndexThatIsCreatedAgain(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeAndClient(t, client.Config{})
		const past = "2000-01-01T00:00:00Z"
		replaceIndex := func(field api.IndexField) {
			if err := c.DropIndex(t.Context(), "due"); err != nil && !errors.Is(err, client.ErrIndexNotFound) {
				t.Fatal(err)
			}
			mustCreateIndex(t, c, api.Index{Name: "due", Prefix: "jobs/", Fields: []api.IndexField{field}})
			mustPut(t, c, "jobs/1", fmt.Sprintf(`{"old":%q,"new":%[1]q}`, past))
		}
		next, stop := iter.Pull2(c.Claim(t.Context(), "due", client.ClaimOptions{}))
		defer stop()
		for _, names := range [][2]string{{"old", "new"}, {"new", "old"}} {
			replaceIndex(api.IndexField{Field: "/" + names[0], Type: "time"})
			item, err, _ := next()
			var job map[string]string
			if err = errors.Join(err, item.JSON(&job)); err != nil || job[names[0]] == past || job[names[1]] != past {
				t.Fatalf("a claim by the field %s has returned %s: %v", names[0], item.Value, err)
			}
		}
		replaceIndex(api.IndexField{Field: "/old", Type: "text"})
		mustPut(t, c, "jobs/1", `{"old":"1"}`)
		if item, err, _ := next(); !errors.Is(err, client.ErrInvalid) {
			t.Errorf("a claim by a text has returned %s: %v", item.Value, err)
		}
	})
}

func TestClaimOutlastsAnOutageAndEndsWithItsClient(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		node, c := nodeAndClient(t, client.Config{})
		mustCreateIndex(t, c, dueIndex)
		putJob(t, c, "jobs/1", "open", -time.Hour)
		over := time.Now().Add(3 * time.Minute)
		node.Intercept(func(w http.ResponseWriter, r *http.Request) bool {
			if time.Now().Before(over) {
				clienttest.WriteProblem(w, r, api.ErrUnavailable)
			}
			return time.Now().Before(over)
		})
		var errs []error
		for _, err := range c.Claim(t.Context(), "due", openJobs) {
			errs = append(errs, err)
			_ = c.Close()
		}
		if len(errs) != 2 || errs[0] != nil || !errors.Is(errs[1], client.ErrClosed) {
			t.Error(errs)
		}
	})
}

func TestClaimDoesNotWaitAtAWrongAddress(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		for _, err := range newClient(t, client.Config{Nodes: []string{deadAddr(t)}}).Claim(ctx, "due", openJobs) {
			if !errors.Is(err, client.ErrNoNode) || ctx.Err() != nil {
				t.Error(err)
			}
		}
	})
}

func TestClaimRefuses(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		_, c := nodeAndClient(t, client.Config{})
		mustCreateIndex(t, c, dueIndex)
		for _, tc := range []struct {
			index string
			opts  client.ClaimOptions
			err   error
			text  string
		}{
			{"none", openJobs, client.ErrIndexNotFound, "none"},
			{"due", client.ClaimOptions{}, client.ErrInvalid, "the field after Equal"},
			{"due", client.ClaimOptions{Equal: []any{"open", time.Now()}}, client.ErrInvalid, "the field after Equal"},
			{"due", client.ClaimOptions{Equal: []any{7}}, client.ErrInvalid, "/state"},
			{"due", client.ClaimOptions{Equal: openJobs.Equal, Lease: 30}, client.ErrInvalid, "Lease is 30ns"},
		} {
			for _, err := range c.Claim(t.Context(), tc.index, tc.opts) {
				if !errors.Is(err, tc.err) || !strings.Contains(err.Error(), tc.text) {
					t.Errorf("%+v: %v", tc, err)
				}
			}
		}
	})
}
