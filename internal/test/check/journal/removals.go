package journal

import (
	"fmt"
	"slices"
	"time"
)

// Trim is a delete of the entries of a journal up to a number.
type Trim struct {
	account    *Account
	upTo       int64
	began, end time.Duration // end is never until it is acknowledged
}

// BeginTrim records that the entries up to a number may be gone from now on. That number must have been acknowledged.
func (b *Book) BeginTrim(a *Account, upTo int64, now time.Duration) *Trim {
	b.mu.Lock()
	defer b.mu.Unlock()
	t := &Trim{account: a, upTo: upTo, began: now, end: never}
	b.trims = append(b.trims, t)
	return t
}

// Trimmed records that a trim has committed by the time now.
func (b *Book) Trimmed(t *Trim, now time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	t.end = now
}

// Expire gives the entry of a leg a TTL. It must be called before the transfer is sent.
func (b *Book) Expire(leg *Leg, ttl time.Duration) {
	b.mu.Lock()
	defer b.mu.Unlock()
	leg.TTL = ttl
}

// MayBeGone reports whether a trim or a TTL can have removed an entry by the time now.
func (b *Book) MayBeGone(a *Account, number int64, now time.Duration) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.mayBeTrimmed(a, number, now) {
		return true
	}
	if t, leg := b.appenderOf(a, number); t != nil {
		return t.mayHaveExpired(leg, now)
	}
	return b.unplacedExpiries(a, now) > 0
}

func (b *Book) mayBeTrimmed(a *Account, number int64, now time.Duration) bool {
	return slices.ContainsFunc(b.trims, func(t *Trim) bool { return t.account == a && number <= t.upTo && t.began <= now })
}

func (b *Book) mustBeTrimmed(a *Account, number int64, now time.Duration) bool {
	return slices.ContainsFunc(b.trims, func(t *Trim) bool { return t.account == a && number <= t.upTo && t.end < now })
}

func (t *Transfer) mayHaveExpired(leg *Leg, now time.Duration) bool {
	return leg.TTL > 0 && t.began+leg.TTL <= now
}

// place returns the number of the leg's entry, 0 if no answer and no view has shown it.
func (l *Leg) place() int64 {
	if l.told != nil {
		return l.told.Number
	}
	return l.number
}

// eachLeg yields the legs of all transfers.
func (b *Book) eachLeg(yield func(*Transfer, *Leg) bool) {
	for _, t := range b.transfers {
		for i := range t.Legs {
			if !yield(t, &t.Legs[i]) {
				return
			}
		}
	}
}

// appenderOf returns the leg that is known to have appended an entry, or nil.
func (b *Book) appenderOf(a *Account, number int64) (*Transfer, *Leg) {
	for t, leg := range b.eachLeg {
		if leg.Account == a && leg.place() == number {
			return t, leg
		}
	}
	return nil, nil
}

// unplacedExpiries counts the entries of a journal that can have expired before anybody saw their numbers.
func (b *Book) unplacedExpiries(a *Account, now time.Duration) (n int) {
	for t, leg := range b.eachLeg {
		if leg.Account == a && leg.place() == 0 && t.outcome != aborted && t.mayHaveExpired(leg, now) {
			n++
		}
	}
	return n
}

// checkPlaces finds a number that two appends have got, even if no view has both entries.
func (b *Book) checkPlaces() error {
	for t, leg := range b.eachLeg {
		if leg.place() == 0 {
			continue
		}
		if first, other := b.appenderOf(leg.Account, leg.place()); other != leg {
			return fmt.Errorf("a duplicate: transfers %d and %d both have %s", first.ID, t.ID, leg.Account.Entry(leg.place()))
		}
	}
	return nil
}

// skipTo advances s over the absent entries up to a number. It returns false at the first one that neither a trim nor a TTL explains.
func (r *replay) skipTo(a *Account, s *state, number int64) bool {
	for ; s.number < number; s.number++ {
		trimmed := r.mayBeTrimmed(a, s.number+1, r.End)
		t, leg := r.appenderOf(a, s.number+1)
		switch {
		case leg != nil && (trimmed || t.mayHaveExpired(leg, r.expiredBy())):
			s.balance += leg.Amount
			s.last, r.gone[leg] = t.ID, true
			continue
		case leg != nil, !trimmed && s.expiries >= r.unplacedExpiries(a, r.expiredBy()):
			return false
		case !trimmed:
			s.expiries++
		}
		s.lostTrack, r.unknownGone[a] = true, true
	}
	return true
}

// excuses reports whether the entry of a leg can have been in the view's journal, although the replay did not pass it.
func (r *replay) excuses(t *Transfer, leg *Leg) bool {
	a := leg.Account
	hasRoom := !r.covers(a.Journal) || leg.place() == 0 && r.unknownGone[a] // without the counter, the last entries leave no trace
	return hasRoom && (t.mayHaveExpired(leg, r.expiredBy()) || r.mayBeTrimmed(a, leg.place(), r.End))
}
