package api

// PathGroups has the consumer groups. GET lists them. PUT and DELETE concern the report of one, which QueryPositions names.
const PathGroups = "/v1/consumer-groups"

// QueryPositions is the folder of a consumer group's positions, which identifies the group.
const QueryPositions = "positions"

// GroupList is the answer to GET PathGroups. It has all groups whose folders overlap the prefixes of the token, ordered by Positions.
type GroupList struct {
	Groups []ConsumerGroup `json:"groups"`
}

// ConsumerGroup is the definition of a consumer group, with full names.
type ConsumerGroup struct {
	Positions string   `json:"positions"`
	Journals  string   `json:"journals"`
	Effects   []string `json:"effects,omitzero"` // nil if they are unknown, and empty if the handler writes nothing
	ID        string   `json:"id,omitempty"`     // "" for a group of 0.9.0 that no newer worker has adopted
	State     string   `json:"state"`            // starting, active, rolling_back or deleting
	Version   Version  `json:"version"`          // of the key with the definition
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
