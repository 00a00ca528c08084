package api

import (
	"encoding/json"
)

// wireLocation is the JSON form of Location.
type wireLocation struct {
	Key       *string     `json:"key,omitempty"`
	KeyB64    *string     `json:"key_b64,omitempty"`
	Partition PartitionID `json:"partition"`
	Replicas  []string    `json:"replicas"`
	Leader    string      `json:"leader"`
}

// MarshalJSON implements json.Marshaler.
func (l Location) MarshalJSON() ([]byte, error) {
	w := wireLocation{Partition: l.Partition, Replicas: l.Replicas, Leader: l.Leader}
	w.Key, w.KeyB64 = forms(l.Key)
	return json.Marshal(&w)
}

// UnmarshalJSON implements json.Unmarshaler.
func (l *Location) UnmarshalJSON(b []byte) error {
	var w wireLocation
	t := texts{json.Unmarshal(b, &w)}
	*l = Location{Key: t.decode("key", w.Key, w.KeyB64), Partition: w.Partition, Replicas: w.Replicas, Leader: w.Leader}
	return t.err
}
