package client

import (
	"encoding/hex"
	"encoding/json"
	"maps"
	"os"
	"testing"
)

// TestRendezvousVector holds the division of journals to a vector that the tests of the Python client read too. Workers that disagree
// would leave some journals to each other for ever.
func TestRendezvousVector(t *testing.T) {
	text, err := os.ReadFile("testdata/rendezvous.json")
	if err != nil {
		t.Fatal(err)
	}
	var vector []struct {
		Name   string            `json:"name"`
		Owner  string            `json:"owner"`
		Scores map[string]string `json:"scores"`
	}
	if err := json.Unmarshal(text, &vector); err != nil || len(vector) == 0 {
		t.Fatalf("the vector has %d journals: %v", len(vector), err)
	}
	for _, journal := range vector {
		workers := make(map[string]bool)
		for worker := range journal.Scores {
			workers[worker] = true
		}
		for worker, want := range journal.Scores {
			if score := rendezvousScore(worker, journal.Name); hex.EncodeToString(score[:]) != want {
				t.Errorf("worker %s has the score %x for %s, want %s", worker, score, journal.Name, want)
			}
			members := groupMembers{self: worker}
			members.set(maps.Keys(workers))
			if owns := members.owns(journal.Name); owns != (worker == journal.Owner) {
				t.Errorf("worker %s owns %s: %t, but the owner is %s", worker, journal.Name, owns, journal.Owner)
			}
		}
	}
}
