package serial

import "slices"

// findOrder finds the version order of k: the longest list. Every other one must be a prefix of it.
func (c *checker) findOrder(k *keyHistory) {
	c.resolveViews(k)
	longest := k.longest(func(v *view) int { return len(v.refs) })
	if longest == nil {
		return
	}
	k.order = longest.refs
	for pos, ref := range k.order {
		k.appends[ref].pos = int32(pos)
	}
	for i := range k.views {
		v := &k.views[i]
		if !k.isPrefix(v.refs) {
			v.bad = true
			c.found.note(IncompatibleOrder, c.sublist(v.txn, longest.txn), func() []string {
				return []string{c.sayIncompatible(k, v, longest)}
			})
		}
	}
	c.checkProgramOrder(k, longest)
}

// resolveViews sets refs of all views. Nearly all lists are prefixes of the longest one. If that has no anomaly they share its
// refs, so each value is looked up once for a key and not once for a read.
func (c *checker) resolveViews(k *keyHistory) {
	longest := k.longest(func(v *view) int { return len(v.list) })
	if longest == nil {
		return
	}
	longest.refs = c.resolve(k, longest.txn, longest.list)
	sound := len(longest.refs) == len(longest.list)
	for i := range k.views {
		v := &k.views[i]
		switch n := len(v.list); {
		case v == longest:
		case sound && slices.Equal(v.list, longest.list[:n]):
			v.refs = longest.refs[:n]
		default:
			v.refs = c.resolve(k, v.txn, v.list)
		}
	}
}

// longest returns the first view with the greatest length, or nil.
func (k *keyHistory) longest(length func(*view) int) *view {
	var best *view
	for i := range k.views {
		if v := &k.views[i]; best == nil || length(v) > length(best) {
			best = v
		}
	}
	return best
}

// isPrefix reports whether refs is a prefix of the order.
func (k *keyHistory) isPrefix(refs []int32) bool {
	return len(refs) <= len(k.order) && slices.Equal(refs, k.order[:len(refs)])
}

// checkProgramOrder checks that the order has all appends of a transaction, in the transaction's order. Appends of others
// between them are a cycle and found as one.
func (c *checker) checkProgramOrder(k *keyHistory, longest *view) {
	for pos, ref := range k.order {
		a := &k.appends[ref]
		if a.nth > 0 && !k.precedes(ref-1, int32(pos)) {
			before := &k.appends[ref-1]
			c.found.note(IncompatibleOrder, c.sublist(a.txn, longest.txn), func() []string {
				return []string{c.sayProgramOrder(k, before, a, longest)}
			})
		}
		if !a.last && k.appends[ref+1].pos == absent {
			c.noteIntermediate(k, longest, ref)
		}
	}
}

// checkViews finds the anomalies that need no graph.
func (c *checker) checkViews(k *keyHistory) {
	var atEnd []*view // see appendsUnreadAtEnd
	for i := range k.views {
		v := &k.views[i]
		if v.bad {
			continue
		}
		c.checkLastValue(k, v)
		c.checkUpdate(k, v)
		if k.appendsUnreadAtEnd(v) {
			atEnd = append(atEnd, v)
		}
	}
	if len(atEnd) > 1 {
		c.noteLostUpdate(k, atEnd[0], &k.appends[atEnd[1].mine])
	}
	c.checkUnread(k)
}

// checkLastValue checks that the last value of a list is the last append of its writer.
func (c *checker) checkLastValue(k *keyHistory, v *view) {
	if len(v.refs) == 0 {
		return
	}
	ref := v.refs[len(v.refs)-1]
	if a := &k.appends[ref]; a.txn != v.txn && !a.last {
		c.noteIntermediate(k, v, ref)
	}
}

// noteIntermediate reports that v has the append with index ref, but not the next one of the same transaction.
func (c *checker) noteIntermediate(k *keyHistory, v *view, ref int32) {
	a, next := &k.appends[ref], &k.appends[ref+1]
	c.found.note(G1b, c.sublist(a.txn, v.txn), func() []string { return []string{c.sayIntermediate(k, v, a, next)} })
}

// checkUpdate checks that a transaction has appended to the version that it read.
func (c *checker) checkUpdate(k *keyHistory, v *view) {
	if v.mine == absent {
		return
	}
	switch mine := &k.appends[v.mine]; {
	case k.precedes(v.mine, v.version()):
		v.bad = true
		c.noteOwnFuture(k, v, mine)
	case len(v.refs) < len(k.order) && mine.pos != v.version():
		if next := &k.appends[k.order[len(v.refs)]]; next.txn != v.txn {
			c.noteLostUpdate(k, v, next)
		}
	}
}

// noteOwnFuture reports that v has its own append among those of others: it read the append twice, or before it was made.
func (c *checker) noteOwnFuture(k *keyHistory, v *view, mine *appended) {
	anomaly := Internal
	if v.owned > 0 {
		anomaly = Duplicate
	}
	c.found.note(anomaly, c.sublist(v.txn), func() []string { return []string{c.sayOwnFuture(k, v, mine)} })
}

// appendsUnreadAtEnd reports whether v read the whole order, and then appended a value that no other transaction read.
func (k *keyHistory) appendsUnreadAtEnd(v *view) bool {
	return !v.bad && len(v.refs) == len(k.order) && v.mine != absent && k.appends[v.mine].pos == absent
}

// noteLostUpdate reports that another transaction appended between the read and the append of v's transaction.
func (c *checker) noteLostUpdate(k *keyHistory, v *view, other *appended) {
	c.found.note(LostUpdate, c.sublist(v.txn, other.txn), func() []string { return c.sayLostUpdate(k, v, other) })
}

// checkUnread finds committed appends that returned before the longest list was read, but are not in it.
func (c *checker) checkUnread(k *keyHistory) {
	latest := k.latestOfWhole(c)
	if latest == nil {
		return
	}
	for i := range k.appends {
		a := &k.appends[i]
		if a.pos == absent && c.visible[a.txn] && c.txns[a.txn].end() < c.txns[latest.txn].Invoked {
			c.found.note(LostAppend, c.sublist(a.txn, latest.txn), func() []string { return c.sayLostAppend(k, a, latest) })
		}
	}
}

// latestOfWhole returns the view of the whole order that was invoked last, or nil.
func (k *keyHistory) latestOfWhole(c *checker) *view {
	var latest *view
	for i := range k.views {
		v := &k.views[i]
		if !v.bad && len(v.refs) == len(k.order) && (latest == nil || c.txns[v.txn].Invoked > c.txns[latest.txn].Invoked) {
			latest = v
		}
	}
	return latest
}
