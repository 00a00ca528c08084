package api

import (
	"encoding/json"
	"unicode/utf8"
)

// PathGroups has the consumer groups. GET lists them. PUT and DELETE concern the report of one, which QueryPositions names.
const PathGroups = "/v1/consumer-groups"

// QueryPositions is the folder of a consumer group's positions, which identifies the group.
const QueryPositions = "positions"

// GroupList is the answer to GET PathGroups. It has all groups whose folders overlap the prefixes of the token, ordered by Positions.
type GroupList struct {
	Groups []ConsumerGroup `json:"groups"`
}

// ConsumerGroup is the definition of a consumer group, with full names. In JSON, positions_b64 and journals_b64 take the place of names
// that are not UTF-8, and effects_b64 has those of the effects that are not.
type ConsumerGroup struct {
	Positions string
	Journals  string
	Effects   []string // nil if they are unknown, and empty if the handler writes nothing
	ID        string   // "" for a group of 0.9.0 that no newer worker has adopted
	State     string   // starting, active, rolling_back or deleting
	Version   Version  // of the key with the definition
}

// wireGroup is the JSON form of ConsumerGroup.
type wireGroup struct {
	Positions    *string  `json:"positions,omitempty"`
	PositionsB64 *string  `json:"positions_b64,omitempty"`
	Journals     *string  `json:"journals,omitempty"`
	JournalsB64  *string  `json:"journals_b64,omitempty"`
	Effects      []string `json:"effects,omitzero"`
	EffectsB64   [][]byte `json:"effects_b64,omitempty"`
	ID           string   `json:"id,omitempty"`
	State        string   `json:"state"`
	Version      Version  `json:"version"`
}

// MarshalJSON implements json.Marshaler.
func (g ConsumerGroup) MarshalJSON() ([]byte, error) {
	w := wireGroup{Effects: g.Effects[:0:0], ID: g.ID, State: g.State, Version: g.Version}
	w.Positions, w.PositionsB64 = forms([]byte(g.Positions))
	w.Journals, w.JournalsB64 = forms([]byte(g.Journals))
	for _, prefix := range g.Effects {
		if utf8.ValidString(prefix) {
			w.Effects = append(w.Effects, prefix)
		} else {
			w.EffectsB64 = append(w.EffectsB64, []byte(prefix))
		}
	}
	return json.Marshal(w)
}

// UnmarshalJSON implements json.Unmarshaler. It ignores unknown members.
func (g *ConsumerGroup) UnmarshalJSON(b []byte) error {
	var w wireGroup
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	var t texts
	*g = ConsumerGroup{Effects: w.Effects, ID: w.ID, State: w.State, Version: w.Version}
	g.Positions = string(t.decode("positions", w.Positions, w.PositionsB64))
	g.Journals = string(t.decode("journals", w.Journals, w.JournalsB64))
	for _, prefix := range w.EffectsB64 {
		g.Effects = append(g.Effects, string(prefix))
	}
	return t.err
}

// GroupReport is what one worker says of its whole consumer group.
type GroupReport struct {
	LagMs    int64      `json:"lag_ms"`     // the longest time for which an entry has waited since a worker saw it
	MaxLagMs int64      `json:"max_lag_ms"` // beyond it, health warns
	Workers  int        `json:"workers"`
	Failing  int        `json:"failing"` // journals whose next entry is retried, or takes long
	Stopped  int        `json:"stopped"` // journals that need an operator
	Phase    GroupPhase `json:"phase,omitempty"`
}

// GroupPhase says which figures of a GroupReport are only lower bounds. A worker that takes journals over does not know how long their
// entries have waited. So the cluster does not lower such a figure, and workers that keep restarting hide no warning.
type GroupPhase string

// The phases of a group, in their order after a takeover.
const (
	GroupScanning   GroupPhase = "scanning"    // a worker has not looked at all its journals: the lag and the counts are lower bounds
	GroupCatchingUp GroupPhase = "catching_up" // entries from before a takeover still wait: the lag is a lower bound
	GroupCurrent    GroupPhase = ""            // all figures are exact
)
