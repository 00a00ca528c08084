package admission

import "time"

// SetMaxWaiting sets how many requests may wait, queued or parked. Each keeps a connection that other clients may need.
func (g *Gate) SetMaxWaiting(requests int) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.maxWaiting = requests
	g.shed(g.now())
}

// Park counts a request that waits for the memory of its body among the waiting ones. refused is closed if it must give up, because too
// many wait. The caller must call unpark in any case.
func (g *Gate) Park(id Client) (refused <-chan struct{}, unpark func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.now()
	s := &Share{gate: g, client: g.clientOf(&id, now)}
	s.become(parked)
	g.beginWait(s)
	g.shed(now)
	return s.decided, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if s.state == parked {
			g.endWait(s, g.now())
			s.become(ended)
		}
	}
}

// shed refuses the newest request of the client with the most waiting ones, while too many wait.
func (g *Gate) shed(now time.Duration) {
	for g.waiting > g.maxWaiting {
		var most *client
		for c := range g.active {
			if most == nil || c.waiting.Len() > most.waiting.Len() {
				most = c
			}
		}
		newest, _ := most.waiting.Back().Value.(*Share)
		g.refuse(newest, now)
	}
}

// beginWait counts a queued or parked request.
func (g *Gate) beginWait(s *Share) {
	c := s.client
	s.decided = make(chan struct{})
	s.age = c.waiting.PushBack(s)
	g.waiting++
	g.noteActivity(c)
}

// endWait undoes beginWait, and enqueue.
func (g *Gate) endWait(s *Share, now time.Duration) {
	c := s.client
	if s.state == queued {
		c.dequeue(s, now)
	}
	c.waiting.Remove(s.age)
	g.waiting--
	g.noteActivity(c)
}
