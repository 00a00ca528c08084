package lockqueue

import "slices"

// grant records the locks of a granted prepare.
func (q *Queue) grant(r *Request) {
	r.blockedBy = nil
	if r.Kind != Prepare {
		return
	}
	r.stage = granted
	q.granted++
	q.prepares[r.Txn] = r
	if r.prev = q.lastGranted; r.prev != nil {
		r.prev.next = r
	}
	q.lastGranted = r
	keys := r.keys()
	for i := range keys {
		kq := q.queueOf(&keys[i])
		kq.granted = append(kq.granted, r)
	}
	if len(keys) < len(r.Locks) {
		q.ranged.granted = append(q.ranged.granted, r)
	}
}

// ungrant undoes grant.
func (q *Queue) ungrant(r *Request) {
	r.stage = notQueued
	q.granted--
	if q.prepares[r.Txn] == r {
		delete(q.prepares, r.Txn)
	}
	if r.prev != nil {
		r.prev.next = r.next
	}
	if r.next != nil {
		r.next.prev = r.prev
	} else {
		q.lastGranted = r.prev
	}
	r.prev, r.next = nil, nil
	keys := r.keys()
	for i := range keys {
		q.removeFrom(&keys[i], func(kq *keyQueue) { kq.granted = without(kq.granted, r) })
	}
	if len(keys) < len(r.Locks) {
		q.ranged.granted = without(q.ranged.granted, r)
	}
}

func (q *Queue) enqueue(r *Request) {
	r.stage = waiting
	q.arrivals++
	r.order = q.arrivals
	q.waiting++
	q.bytes += r.Bytes
	if r.prev = q.last; r.prev != nil {
		r.prev.next = r
	} else {
		q.first = r
	}
	q.last = r
	if !r.Txn.IsZero() {
		q.prepares[r.Txn] = r
	}
	if r.Kind == Read {
		q.reads++
		return
	}
	keys := r.keys()
	for i := range keys {
		if lock := &keys[i]; !lock.NoWait {
			kq := q.queueOf(lock)
			kq.waiters = append(kq.waiters, r)
		}
	}
	if len(keys) < len(r.Locks) {
		q.ranged.waiters = append(q.ranged.waiters, r)
	}
}

func (q *Queue) dequeue(r *Request) {
	r.stage = notQueued
	q.waiting--
	q.bytes -= r.Bytes
	if r.prev != nil {
		r.prev.next = r.next
	} else {
		q.first = r.next
	}
	if r.next != nil {
		r.next.prev = r.prev
	} else {
		q.last = r.prev
	}
	r.prev, r.next, r.blockedBy = nil, nil, nil
	if q.prepares[r.Txn] == r {
		delete(q.prepares, r.Txn)
	}
	if r.Kind == Read {
		q.reads--
		return
	}
	keys := r.keys()
	for i := range keys {
		if !keys[i].NoWait {
			q.removeFrom(&keys[i], func(kq *keyQueue) { kq.waiters = without(kq.waiters, r) })
		}
	}
	if len(keys) < len(r.Locks) {
		q.ranged.waiters = without(q.ranged.waiters, r)
	}
}

// queueOf returns the queue of a lock's key, and creates it if necessary.
func (q *Queue) queueOf(lock *Lock) *keyQueue {
	if kq := q.findQueue(lock); kq != nil {
		return kq
	}
	kq := &keyQueue{}
	q.queues[lockName{lock.Space, string(lock.Key)}] = kq
	return kq
}

// findQueue returns the queue of a lock's key, or nil.
func (q *Queue) findQueue(lock *Lock) *keyQueue {
	return q.queues[lockName{lock.Space, string(lock.Key)}]
}

// removeFrom applies change to the queue of a lock's key, and deletes the queue if it is empty then.
func (q *Queue) removeFrom(lock *Lock, change func(*keyQueue)) {
	kq := q.findQueue(lock)
	if kq == nil {
		return
	}
	change(kq)
	if len(kq.waiters) == 0 && len(kq.granted) == 0 {
		delete(q.queues, lockName{lock.Space, string(lock.Key)})
	}
}

func without(rs []*Request, r *Request) []*Request {
	i := slices.Index(rs, r)
	if i < 0 {
		return rs
	}
	return slices.Delete(rs, i, i+1)
}
