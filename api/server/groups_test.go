package server_test

import (
	"encoding/json"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/internal/test/testlog"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

const groupReport = `{"lag_ms":5,"max_lag_ms":60000,"workers":1}`

func groupTarget(positions string) string {
	return api.PathGroups + "?positions=" + url.QueryEscape(positions)
}

// groupServer is a secured node with the tokens of anyToken.
type groupServer struct {
	*server.Server
	t     *testing.T
	audit *testlog.Log
}

func newGroupServer(t *testing.T, c cluster.Config) groupServer {
	t.Helper()
	c.Partitions = 1
	n, cfg, audit := startNode(t, c), knowsOperator(), new(testlog.Log)
	cfg.AuditLog = audit
	s := nodeServer(t, cfg, n, nil, withTokensOfAllKinds())
	return groupServer{s, t, audit}
}

// want sends a request with a token, and returns the answer. That must have a status, and contain a text.
func (s groupServer) want(token, method, target, body string, status int, text string) []byte {
	s.t.Helper()
	w := do(s.t, s.Server, call{method: method, target: target, body: body, header: []string{"Authorization: Bearer " + token}})
	if w.Code != status || !strings.Contains(w.Body.String(), text) {
		s.t.Errorf("%s %.60s %s as %s: %d %.900s, want %d with %s", method, target, body, token, w.Code, w.Body, status, text)
	}
	return w.Body.Bytes()
}

func (s groupServer) wantGroups(want ...api.MonitoredGroup) {
	s.t.Helper()
	var h api.Health
	if err := json.Unmarshal(s.want("monitor", "GET", api.PathProblems, "", 200, ""), &h); err != nil {
		s.t.Fatal(err)
	}
	for i := range h.ConsumerGroups {
		h.ConsumerGroups[i].LagMs -= h.ConsumerGroups[i].LagMs % 1000
	}
	if !slices.Equal(h.ConsumerGroups, want) {
		s.t.Errorf("groups %+v, want %+v", h.ConsumerGroups, want)
	}
}

func TestBadGroupReports(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s, a := newGroupServer(t, cluster.Config{}), groupTarget("a/")
		for _, method := range []string{"PUT", "DELETE"} {
			s.want("admin", method, api.PathGroups, groupReport, 400, `and end with \"/\"`)
			s.want("admin", method, groupTarget("a"), groupReport, 400, `and end with \"/\"`)
			s.want("admin", method, a+"&positions=b/", groupReport, 400, "more than once")
			s.want("admin", method, a+"&journals=b/", groupReport, 400, "is unknown")
			s.want("admin", method, groupTarget(strings.Repeat("/", api.MaxKeyBytes+1)), groupReport, 413, "1024")
		}
		for body, text := range map[string]string{
			``:                                       "body is not the JSON object",
			`[]`:                                     "body is not the JSON object",
			groupReport + `{}`:                       "body is not the JSON object",
			`{"max_lag_ms":1.5}`:                     "body is not the JSON object",
			`null`:                                   "max_lag_ms must be from 1",
			`{"lag_ms":1}`:                           "max_lag_ms must be from 1",
			`{"max_lag_ms":315360000001}`:            "max_lag_ms must be from 1",
			`{"max_lag_ms":1,"lag_ms":-1}`:           "lag_ms must be from 0",
			`{"max_lag_ms":1,"lag_ms":315360000001}`: "lag_ms must be from 0",
			`{"max_lag_ms":1,"workers":-1}`:          "workers must be from 0",
			`{"max_lag_ms":1,"failing":-1}`:          "failing must be from 0",
			`{"max_lag_ms":1,"stopped":-1}`:          "stopped must be from 0",
		} {
			s.want("admin", "PUT", a, body, 400, text)
		}
		s.wantGroups()
	})
}

func TestPhasesOfGroupReports(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newGroupServer(t, cluster.Config{})
		for _, c := range []struct {
			members                   string
			lagMs                     int64
			workers, failing, stopped int
		}{
			{`"lag_ms":7000,"workers":2,"failing":3,"stopped":4,"of_a_later_build":[1]`, 8000, 2, 3, 4},
			{`"workers":1,"phase":"scanning"`, 9000, 2, 3, 4},
			{`"workers":1,"phase":"of_a_later_build"`, 10_000, 2, 3, 4},
			{`"workers":1,"phase":"catching_up"`, 11_000, 1, 0, 0},
			{`"workers":1`, 1000, 1, 0, 0},
		} {
			s.want("write", "PUT", groupTarget("a/"), `{"max_lag_ms":60000,`+c.members+`}`, 204, "")
			time.Sleep(time.Second)
			s.wantGroups(api.MonitoredGroup{Positions: "a/", LagMs: c.lagMs, MaxLagMs: 60_000, Workers: c.workers, Failing: c.failing, Stopped: c.stopped})
		}
		if lines := auditLines(t, s.audit); len(lines) > 0 {
			t.Errorf("the audit log has %v", lines)
		}
	})
}

func TestPositionsMayBeAnyBytes(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s, longest := newGroupServer(t, cluster.Config{}), strings.Repeat("/", api.MaxKeyBytes)
		labels := map[string]string{longest: longest, "\xff/": `$'\\xff/'`, "\xfe/": `$'\\xfe/'`, `\xff/`: `'\\xff/'`, "\x00\n\"/": `$'\\x00\\x0a\\x22/'`}
		for positions := range labels {
			s.want("admin", "PUT", groupTarget(positions), groupReport, 204, "")
		}
		group := func(text, b64 string) api.MonitoredGroup {
			return api.MonitoredGroup{Positions: text, PositionsB64: b64, MaxLagMs: 60_000, Workers: 1}
		}
		s.wantGroups(group("\x00\n\"/", ""), group(longest, ""), group(`\xff/`, ""), group("", "/i8="), group("", "/y8="))
		for positions, label := range labels {
			s.want("monitor", "GET", api.PathMetrics, "", 200, `ringkv_consumer_group_workers{group="`+label+`"} 1`)
			s.want("admin", "DELETE", groupTarget(positions), "", 204, "")
		}
		s.wantGroups()
	})
}

func TestTokenDeletesOnlyItsReports(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s := newGroupServer(t, cluster.Config{})
		s.want("other", "PUT", groupTarget("b/at/"), groupReport, 204, "")
		s.want("write", "DELETE", groupTarget("b/at/"), "", 403, "")
		s.want("write", "PUT", groupTarget("a/at/"), groupReport, 204, "")
		s.want("write", "DELETE", groupTarget("a/at/"), "", 204, "")
		s.want("write", "DELETE", groupTarget("a/at/"), "", 404, `"the cluster has no report of the consumer group a/at/"`)
	})
}

// Workers can't read their journals there, so their figures mean nothing. An operator can still end a warning.
func TestSuspendedClusterAndStandbyOnlyForgetGroups(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		s, a, b := newGroupServer(t, cluster.Config{}), groupTarget("a/"), groupTarget("a/b/")
		s.want("write", "PUT", a, groupReport, 204, "")
		s.want("admin", "PUT", api.PathSuspension, "", 200, "")
		s.want("write", "PUT", a, groupReport, 503, `"suspended"`)
		s.want("write", "DELETE", a, "", 204, "")
		s.want("admin", "DELETE", api.PathSuspension, "", 204, "")
		s.want("write", "PUT", b, groupReport, 204, "")

		s.want("admin", "POST", api.PathStandby+"?time=2000-01-01T00:00:00Z&to=a", stepFile(t, backupfile.Header{}, "x"), 200, "")
		s.want("write", "PUT", b, groupReport, 503, "this cluster is a standby")
		s.want("write", "DELETE", b, "", 204, "")
		s.wantGroups()
	})
}
