package indexes

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/fieldindex"
)

func TestANodeThatDoesNotReportAnIndex(t *testing.T) {
	const id, version = 7, 5
	for name, c := range map[string]struct {
		report            *report
		building, unknown bool
		unconfirmed       bool
	}{
		"it does not answer":     {nil, false, false, true},
		"it has missed a create": {&report{Version: version - 1}, true, true, false},
		"it has just started":    {&report{Version: version - 1, Starting: true}, true, false, true},
		"it has heard of a drop": {&report{Version: version + 1}, true, false, false},
	} {
		s := fieldindex.Status{HasBeenReady: true, Building: map[string]fieldindex.Progress{}}
		(&nodeAnswer{"n1", c.report}).addTo(&s, id, version)
		if p, building := s.Building["n1"]; building != c.building || p.Unknown != c.unknown || (len(s.Unconfirmed) > 0) != c.unconfirmed {
			t.Errorf("%s: %+v", name, s)
		}
	}
}

func TestAReportNamesIndexedPartitionsOnlyFromTheirLevel(t *testing.T) {
	for level, named := range map[feature.Level]bool{feature.IndexedPartitions - 1: false, feature.IndexedPartitions: true} {
		progress := atLevel([]fieldindex.Progress{{ID: 7, Lacking: 1, Built: fieldindex.PartitionsOf(0)}}, level)
		message, err := json.Marshal(report{Indexes: progress})
		if err != nil || strings.Contains(string(message), `"built"`) != named {
			t.Errorf("level %d: the report is %s, %v", level, message, err)
		}
		if p := progress[0]; p.Lacks(0) == named || !p.Lacks(1) {
			t.Errorf("level %d: %+v lacks partition 0: %t, and partition 1: %t", level, p, p.Lacks(0), p.Lacks(1))
		}
	}
}
