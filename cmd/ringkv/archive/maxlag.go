package archive

import "sort"

// followsOutage reports whether the step to file i is more than twice that file's --max-lag. Without a record, no step is an outage.
func (c *Catalog) followsOutage(i int) bool {
	f := c.files[i]
	n := sort.Search(len(c.lags), func(k int) bool { return compareCuts(c.lags[k].from, f) > 0 })
	return n > 0 && f.Time.Sub(c.files[i-1].Time)/2 > c.lags[n-1].value
}
