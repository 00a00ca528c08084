package admission

import (
	"container/list"
	"time"
)

// queueKey tells the queues of a client apart.
type queueKey struct {
	name string
	kind Kind
}

// queue has the requests of one name and kind. It exists only while it has any.
type queue struct {
	key      queueKey
	requests list.List     // of *Share, in the order of arrival
	work     float64       // the sum of Share.queuedWork
	turn     *list.Element // in client.queues
}

// queueOf returns a queue of c. The caller must add a request to it.
func (c *client) queueOf(key queueKey) *queue {
	q := c.queueByKey[key]
	if q == nil {
		if c.queueByKey == nil {
			c.queueByKey = make(map[queueKey]*queue)
		}
		q = &queue{key: key}
		q.turn = c.queues.PushBack(q)
		c.queueByKey[key] = q
	}
	return q
}

// next returns the request whose turn it is. c must have a queue.
func (c *client) next() *Share {
	q, _ := c.queues.Front().Value.(*queue)
	s, _ := q.requests.Front().Value.(*Share)
	return s
}

func (g *Gate) enqueue(s *Share, q *queue) {
	s.become(queued)
	s.queue = q
	s.place = q.requests.PushBack(s)
	q.work += s.queuedWork
	s.client.queued += s.queuedWork
	s.decided = make(chan struct{})
	g.waiting++
	g.noteActivity(s.client)
}

func (g *Gate) dequeue(s *Share, now time.Duration) {
	c, q := s.client, s.queue
	q.requests.Remove(s.place)
	q.work -= s.queuedWork
	c.queued -= s.queuedWork
	if q.requests.Len() == 0 {
		c.queues.Remove(q.turn)
		delete(c.queueByKey, q.key)
	}
	if c.queues.Len() == 0 {
		c.queued = 0 // without the errors of rounding
	}
	c.account.waits++
	c.account.waited += now - s.arrived
	g.waiting--
	g.noteActivity(c)
}
