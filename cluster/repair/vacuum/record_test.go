package vacuum

import (
	"encoding/json"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/standby"
	"github.com/ringkv/ringkv/cluster/status/vacuumstatus"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
	"github.com/ringkv/ringkv/storage/command"
)

// play applies events to an empty record, each at the second of its position. An event is "cancel", or an action and a form.
func play(t *testing.T, events string) (r record) {
	t.Helper()
	for i, event := range strings.Split(events, ", ") {
		at := time.Unix(int64(i), 0)
		action, form, _ := strings.Cut(event, " ")
		now := form == "now"
		switch action {
		case "start":
			r.start(vacuumstatus.Vacuum{Attempt: 1, Now: now, State: vacuumstatus.Running, Started: at})
		case "complete":
			r.end(r.running(now), at, nil)
		case "fail":
			r.end(r.running(now), at, errors.New("a cause"))
		case "refuse":
			r.noteFailure(vacuumstatus.Failure{Number: r.numberFor(now), Now: now, Refused: true, Time: at})
		case "cancel":
			r.cancel(at)
		default:
			t.Fatalf("unknown event %q", event)
		}
	}
	return r
}

// render describes each vacuum as number.attempt, form, state and the second of its start.
func render(r record) string {
	var all []string
	for _, s := range r.Vacuums {
		form := map[bool]string{false: "full", true: "now"}[s.Now]
		all = append(all, fmt.Sprintf("%d.%d %s %s %d", s.Number, s.Attempt, form, s.State, s.Started.Unix()))
	}
	return strings.Join(all, ", ")
}

func TestRecordTransitions(t *testing.T) {
	for _, tt := range []struct{ name, events, want string }{
		{"a repeated start joins", "start full, start full", "1.1 full running 0"},
		{"a failed one keeps its start", "start full, fail full, start full", "1.2 full running 0"},
		{"a canceled one is replaced", "start full, cancel, start full", "2.1 full running 2"},
		{"--now replaces a running one", "start now, start now", "2.1 now running 1"},
		{"--now replaces a failed one", "start now, fail now, start now", "2.1 now running 2"},
		{"both forms run", "start full, start now", "1.1 full running 0, 2.1 now running 1"},
		{"cancel ends both", "start full, fail full, start now, cancel", "1.1 full canceled 0, 2.1 now canceled 2"},
		{"cancel leaves a completed one", "start full, complete full, cancel", "1.1 full completed 0"},
		{"a completed one outlasts a failure", "start now, complete now, start now, fail now", "1.1 now completed 0, 2.1 now failed 2"},
		{"the next one covers it", "start now, complete now, start now, complete now", "2.1 now completed 2"},
		{"a later full one covers --now", "start now, fail now, start full, complete full", "2.1 full completed 2"},
		{"an earlier one does not", "start full, start now, complete now, complete full", "1.1 full completed 0, 2.1 now completed 1"},
		{"--now covers no full one", "start full, fail full, start now, complete now", "1.1 full failed 0, 2.1 now completed 2"},
		{"numbers do not return", "start full, start now, cancel, start full, start now", "3.1 full running 3, 4.1 now running 4"},
	} {
		t.Run(tt.name, func(t *testing.T) {
			if got := render(play(t, tt.events)); got != tt.want {
				t.Errorf("got %q, want %q", got, tt.want)
			}
		})
	}
}

func TestFailuresLastUntilAVacuumCoversThem(t *testing.T) {
	for events, want := range map[string]string{
		"refuse full":                                                   "full",
		"refuse full, refuse full, refuse now":                          "full now",
		"refuse full, start full":                                       "full",
		"refuse full, start full, complete full":                        "",
		"refuse full, start now, complete now":                          "full",
		"refuse now, start full, complete full":                         "",
		"refuse now, refuse full, cancel":                               "",
		"start now, fail now, start now":                                "now",
		"start now, complete now, refuse now":                           "now",
		"start full, refuse now, complete full":                         "now", // it has started before the request
		"start full, fail full, start full":                             "full",
		"start full, fail full, refuse full, start full, complete full": "",
	} {
		var forms []string
		for _, f := range play(t, events).Failures {
			forms = append(forms, map[bool]string{false: "full", true: "now"}[f.Now])
		}
		if got := strings.Join(forms, " "); got != want {
			t.Errorf("%s: got %q, want %q", events, got, want)
		}
	}
}

func TestRefusalThatIsStoredAfterASuccessIsDropped(t *testing.T) {
	r := play(t, "start full, complete full")
	if r.noteFailure(vacuumstatus.Failure{Number: 1, Refused: true}) || len(r.Failures) > 0 {
		t.Errorf("the failures are %+v", r.Failures)
	}
}

func TestFailureThatTheLatestReleaseHasStored(t *testing.T) {
	r, err := decodeRecord([]byte(`{"vacuums":[{"number":7,"attempt":1,"state":"failed","cause":"n3 is down"}]}`))
	if want := []vacuumstatus.Failure{{Number: 7, Cause: "n3 is down"}}; err != nil || !reflect.DeepEqual(r.Failures, want) {
		t.Errorf("the failures are %+v, %v", r.Failures, err)
	}
}

func everyField() stored {
	at := time.Date(2030, 1, 1, 0, 0, 0, 0, time.UTC)
	return stored{
		Vacuum: vacuumstatus.Vacuum{
			Number: 7, Attempt: 2, State: vacuumstatus.Running, Started: at, WaitEnds: at, Standby: &standby.Point{Cursor: "c", Time: at},
		},
		Responses: map[ring.PartitionID]command.Millis{3: 4}, Waited: true, CutPlacement: 5, Compacted: []ring.NodeID{6},
	}
}

// A vacuum that is resumed after a failure does not wait again, but it cuts the logs and compacts all members again.
func TestResumingKeepsOnlyTheWaits(t *testing.T) {
	r := record{Vacuums: []stored{everyField()}}
	r.end(&r.Vacuums[0], time.Now(), errors.New("a cause"))
	if _, resumed := r.start(vacuumstatus.Vacuum{Attempt: 1, State: vacuumstatus.Running}); !resumed {
		t.Error("it was not resumed")
	}
	want := everyField()
	want.Attempt, want.CutPlacement, want.Compacted = 3, 0, nil
	if !reflect.DeepEqual(r.Vacuums, []stored{want}) {
		t.Errorf("got %+v, want %+v", r.Vacuums, want)
	}
}

// Later builds must read what this one has stored.
func TestStoredRecord(t *testing.T) {
	const text = `{"vacuums":[{"number":7,"attempt":2,"state":"running","started":"2030-01-01T00:00:00Z",` +
		`"standby":{"Cursor":"c","Time":"2030-01-01T00:00:00Z"},"wait_ends":"2030-01-01T00:00:00Z",` +
		`"responses":{"3":4},"waited":true,"cut_placement":5,"compacted":[6]}]}`
	want := record{Vacuums: []stored{everyField()}}
	var got record
	if err := json.Unmarshal([]byte(text), &got); err != nil || !reflect.DeepEqual(got, want) {
		t.Errorf("decoded %+v, %v", got, err)
	}
	if encoded, err := json.Marshal(want); err != nil || string(encoded) != text {
		t.Errorf("encoded %s, %v", encoded, err)
	}
}

func TestNewFieldsOfTheRecordWaitForTheirLevel(t *testing.T) {
	full := record{Vacuums: []stored{everyField()}, Failures: []vacuumstatus.Failure{{Number: 6, Refused: true}}}
	full.Vacuums[0].Loads = loads{Repeated: true}
	for level, want := range map[feature.Level]record{feature.Oldest: {Vacuums: []stored{everyField()}}, feature.VacuumFailures: full} {
		value, err := full.encode(level)
		if err != nil {
			t.Fatal(err)
		}
		if got, err := decodeRecord(value); err != nil || !reflect.DeepEqual(got, want) {
			t.Errorf("at level %d the record is %s: %v", level, value, err)
		}
	}
}

func TestWaitLeft(t *testing.T) {
	for _, tt := range []struct {
		name       string
		state      vacuumstatus.State
		ends, want time.Duration
	}{
		{"waiting", vacuumstatus.Running, time.Hour, time.Hour},
		{"overdue", vacuumstatus.Running, -time.Hour, 0},
		{"the driver's clock is ahead", vacuumstatus.Running, 100 * time.Hour, 24 * time.Hour},
		{"failed", vacuumstatus.Failed, time.Hour, 0},
		{"canceled", vacuumstatus.Canceled, time.Hour, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			v := vacuumstatus.Vacuum{State: tt.state, WaitEnds: time.Now().Add(tt.ends)}
			if got := v.WaitLeft(); got != tt.want {
				t.Errorf("%s: got %v, want %v", tt.name, got, tt.want)
			}
		})
	}
}
