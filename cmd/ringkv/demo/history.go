package demo

import (
	"encoding/json"
	"fmt"

	"github.com/ringkv/ringkv/api/client"
)

// keptMoves is the number of entries that the history of a parcel keeps. So the data of a long run stays small enough to be checked.
const keptMoves = 100

// historyFolder has the journals of a run.
const historyFolder = "history/"

// arrival is an entry in the history of a parcel. The node adds the time.
type arrival struct {
	Hub string `json:"hub"`
}

// history returns the key of the journal that has an entry for each move of the i-th parcel.
func (d *delivery) history(i int) string { return fmt.Sprintf("%s{%03d}", d.prefix+historyFolder, i) }

// record adds the n-th move of the i-th parcel to its history.
func (d *delivery) record(tx *client.Tx, i int, n int64, hub string) {
	tx.AppendJSON(d.history(i), arrival{Hub: hub}, client.Stamp("at"))
	if n > keptMoves {
		tx.Delete(client.EntryKey(d.history(i), n-keptMoves))
	}
}

func (d *delivery) checkHistories(data snapshot) Check {
	var wrong []string
	for i := range d.parcels {
		if err := d.checkHistory(data, i); err != nil {
			wrong = append(wrong, err.Error())
		}
	}
	return newCheck("histories", "each parcel's journal has its moves in order, without a gap", wrong)
}

// checkHistory compares the history of the i-th parcel with its record, and with the circle of the hubs.
func (d *delivery) checkHistory(data snapshot, i int) error {
	_, hops, err := parseLocation(data[d.parcel(i)])
	if err != nil {
		return err
	}
	entries, err := data.number(d.history(i))
	if err != nil {
		return err
	}
	if entries != hops {
		return fmt.Errorf("parcel %d has moved %d times, but its journal counts %d", i, hops, entries)
	}
	for n := max(1, hops-keptMoves+1); n <= hops; n++ {
		var got arrival
		value, want := data[client.EntryKey(d.history(i), n)], d.hubs[(int64(i)+n)%int64(len(d.hubs))]
		if json.Unmarshal(value, &got) != nil || got.Hub != want {
			return fmt.Errorf("entry %d of parcel %d is %q, but that move went to %s", n, i, value, want)
		}
	}
	return nil
}
