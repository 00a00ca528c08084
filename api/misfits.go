package api

import (
	"cmp"
	"encoding/json"
	"fmt"
)

// MaxMisfits is the number at which the counting of misfits stops.
const MaxMisfits = 1000

// OnMisfits says what a request does if a misfit might match it. A misfit is a record with a field that does not fit its type. It might
// match if the request uses such a field, and none of its other fields excludes it.
type OnMisfits string

// The values of OnMisfits. The empty one selects the default.
const (
	MisfitsFail   OnMisfits = "fail"   // the request fails with a *MisfitsError; the default of totals
	MisfitsReport OnMisfits = "report" // the result lacks them, and has Misfits; the default of listings and queries
)

// Misfits describes the misfits that might match a request. In JSON it has count, and key or key_b64.
type Misfits struct {
	Count int    // up to MaxMisfits
	Key   string // of one of them
}

// Add counts further misfits. It keeps the first key.
func (m *Misfits) Add(other Misfits) {
	m.Count = min(m.Count+other.Count, MaxMisfits)
	m.Key = cmp.Or(m.Key, other.Key)
}

// String says how many records are misfits, and names one.
func (m Misfits) String() string {
	switch m.Count {
	case 1:
		return fmt.Sprintf("the record %q might match, but has a field that does not fit its type", m.Key)
	case MaxMisfits:
		return fmt.Sprintf("at least %d records, such as %q, might match, but have a field that does not fit its type", m.Count, m.Key)
	}
	return fmt.Sprintf("%d records, such as %q, might match, but have a field that does not fit its type", m.Count, m.Key)
}

// wireMisfits is the JSON form of Misfits.
type wireMisfits struct {
	Count  int     `json:"count"`
	Key    *string `json:"key,omitempty"`
	KeyB64 *string `json:"key_b64,omitempty"`
}

// MarshalJSON implements json.Marshaler.
func (m Misfits) MarshalJSON() ([]byte, error) {
	w := wireMisfits{Count: m.Count}
	w.Key, w.KeyB64 = forms([]byte(m.Key))
	return json.Marshal(w)
}

// UnmarshalJSON implements json.Unmarshaler. It ignores unknown members.
func (m *Misfits) UnmarshalJSON(b []byte) error {
	var w wireMisfits
	if err := json.Unmarshal(b, &w); err != nil {
		return err
	}
	var t texts
	*m = Misfits{Count: w.Count, Key: string(t.decode("key", w.Key, w.KeyB64))}
	return t.err
}

// MisfitsError is an ErrMisfits with the records.
type MisfitsError struct{ Misfits }

func (e *MisfitsError) Error() string {
	return e.String() + ": correct the record or the field's type, or set on_misfits to report for a result without misfits"
}

// Is makes errors.Is(err, ErrMisfits) hold.
func (e *MisfitsError) Is(target error) bool { return target == ErrMisfits }

func (d *decoder) onMisfits() (OnMisfits, error) { return either(d, MisfitsFail, MisfitsReport) }
