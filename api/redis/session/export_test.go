package session

// OccupyScripts takes all places for scripts until release is called.
func (c *Commands) OccupyScripts() (release func()) {
	for range cap(c.scripts) {
		c.scripts <- struct{}{}
	}
	return func() {
		for range cap(c.scripts) {
			<-c.scripts
		}
	}
}
