package leaders

import "maps"

// planSteps is how many measurements in a row must call for a change.
const planSteps = 3

// Planner applies Balance to loads that last. The zero value is ready.
type Planner struct {
	loads [][]float64 // the last measurements, each of which called for a change
}

// Step takes the next measurement. It returns before, unless the last planSteps measurements have all called for a change. Then it
// balances their mean.
func (pl *Planner) Step(c Cluster, before Moved) Moved {
	if maps.Equal(Balance(c, before), before) {
		pl.loads = nil
		return before
	}
	if pl.loads = append(pl.loads, c.Load); len(pl.loads) < planSteps {
		return before
	}
	c.Load = make([]float64, len(c.Load))
	for _, load := range pl.loads {
		for p := range c.Load {
			c.Load[p] += load[p] / planSteps
		}
	}
	pl.loads = nil
	return Balance(c, before)
}
