package serial

import "fmt"

// Anomaly is a violation of strict serializability, or None. The most severe ones come first: they violate weaker isolation
// levels too. The names are Adya's (Generalized Isolation Level Definitions, 2000).
type Anomaly uint8

// The anomalies. A …Realtime anomaly is a cycle with one edge "returned before the other was invoked".
const (
	None              Anomaly = iota
	Unwritten                 // a value was read that nobody appended
	Duplicate                 // a value was read twice in one list
	IncompatibleOrder         // two reads, or a read and the writer, have one list in different orders
	G0                        // dirty write: a cycle of appends
	G1a                       // aborted read
	G1b                       // intermediate read: a list has only some of another transaction's appends
	G1c                       // circular information flow: a cycle of appends and reads of them
	Internal                  // a transaction misses its own appends, or sees two states of a list
	LostUpdate                // two transactions read the same list and both append to it
	LostAppend                // a committed append is missing in the longest list, although that was read later
	GSingle                   // read skew: a cycle with exactly one read that misses a later append
	G2                        // for example write skew: a cycle with several such reads
	G0Realtime                // appends are ordered against real time
	G1cRealtime               // a read of an append that started later
	GSingleRealtime           // stale read
	G2Realtime                // the same with several reads that miss a later append
	anomalies
)

var anomalyNames = [...]string{
	None:              "none",
	Unwritten:         "unwritten value",
	Duplicate:         "duplicate",
	IncompatibleOrder: "incompatible order",
	G0:                "G0",
	G1a:               "G1a",
	G1b:               "G1b",
	G1c:               "G1c",
	Internal:          "internal",
	LostUpdate:        "lost update",
	LostAppend:        "lost append",
	GSingle:           "G-single",
	G2:                "G2",
	G0Realtime:        "G0-realtime",
	G1cRealtime:       "G1c-realtime",
	GSingleRealtime:   "G-single-realtime",
	G2Realtime:        "G2-realtime",
}

func (a Anomaly) String() string {
	if a >= anomalies {
		return fmt.Sprintf("Anomaly(%d)", uint8(a))
	}
	return anomalyNames[a]
}
