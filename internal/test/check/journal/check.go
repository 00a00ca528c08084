package journal

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
)

// View is the result of a read at one point in time between Began and End: a snapshot, a transaction or a backup.
type View struct {
	Prefixes   []string          // it has all keys that begin with one of them
	Values     map[string][]byte // may have other keys too
	Began, End time.Duration
	Aged       time.Duration // how long TTLs can have run on after End, as they do in a restored cluster
}

// expiredBy returns the time up to which TTLs can have removed entries.
func (v *View) expiredBy() time.Duration { return v.End + v.Aged }

func (v *View) covers(key string) bool {
	return slices.ContainsFunc(v.Prefixes, func(prefix string) bool { return strings.HasPrefix(key, prefix) })
}

// entry is the value of an entry.
type entry struct {
	Transfer int             `json:"transfer"`
	Leg      int             `json:"leg"`
	Balance  json.RawMessage `json:"balance"`
	Rate     int64           `json:"rate"` // null before the first raise
	At       time.Time       `json:"at"`
}

// state is what the entries of a journal add up to.
type state struct {
	number, balance, rate int64
	last                  int // the transfer of the last entry

	lostTrack bool // an entry of an unknown transfer is gone, so balance and last are unknown until the next entry
	expiries  int  // how many such entries only a TTL explains
}

// replay compares one view with its book.
type replay struct {
	*Book
	View
	found map[*Leg]state // after the entry of each leg

	gone        map[*Leg]bool     // legs whose numbers the replay has passed without finding their entries
	unknownGone map[*Account]bool // it has passed such a number whose leg is unknown
}

// Check replays each journal of a view, and returns the first contradiction to the answers and to earlier views. It also returns the
// number of entries. Views may come in any order. An answer that comes after a view is compared with the next one, so end with a view of
// the whole book.
func (b *Book) Check(v View) (entries int, err error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	r := &replay{Book: b, View: v, found: map[*Leg]state{}, gone: map[*Leg]bool{}, unknownGone: map[*Account]bool{}}
	for i := range b.Accounts {
		if a := &b.Accounts[i]; v.covers(a.Entries()) {
			if err := r.account(a); err != nil {
				return 0, b.wrap(err)
			}
		}
	}
	for _, t := range b.transfers {
		if err := r.transfer(t); err != nil {
			return 0, b.wrap(fmt.Errorf("transfer %d: %w", t.ID, err))
		}
	}
	return len(r.found), b.wrap(b.checkPlaces())
}

// account replays a journal, and compares the result with the other keys of its account.
func (r *replay) account(a *Account) error {
	var keys []string
	for key := range r.Values {
		if strings.HasPrefix(key, a.Entries()) {
			keys = append(keys, key)
		}
	}
	slices.Sort(keys)
	r.notePlaces(a, keys)
	var s state
	for _, key := range keys {
		number := a.numberOf(key)
		if number == 0 || !r.skipTo(a, &s, number-1) {
			return fmt.Errorf("a gap: %s is in the place of entry %d", key, s.number+1)
		}
		s.number = number
		if r.mustBeTrimmed(a, number, r.Began) {
			return fmt.Errorf("%s exists after it was trimmed", key)
		}
		if err := r.entry(a, &s, r.Values[key]); err != nil {
			return fmt.Errorf("%w: %s is %s", err, key, r.Values[key])
		}
	}
	counter, badCounter := numberOf(r.Values[a.Journal])
	rate, badRate := numberOf(r.Values[a.Rate])
	switch err := cmp.Or(badCounter, badRate); {
	case err != nil:
		return fmt.Errorf("beside %s: %w", a.Journal, err)
	case r.covers(a.Journal) && (counter < s.number || !r.skipTo(a, &s, counter)):
		return fmt.Errorf("the counter %s is %d, but the entries end at %d", a.Journal, counter, s.number)
	case r.covers(a.Rate) && rate < s.rate:
		return fmt.Errorf("%s is %d, but an entry includes %d", a.Rate, rate, s.rate)
	case r.covers(a.Balance) && !s.lostTrack && !s.matches(a, r.Values[a.Balance]):
		return fmt.Errorf("%s is %s, but its journal gives %d after transfer %d", a.Balance, r.Values[a.Balance], s.balance, s.last)
	}
	return nil
}

// numberOf returns the number of an entry, 0 if the key is none.
func (a *Account) numberOf(key string) int64 {
	number, _ := strconv.ParseInt(strings.TrimPrefix(key, a.Entries()), 10, 64)
	if number < 0 || key != a.Entry(number) {
		return 0
	}
	return number
}

// notePlaces gives the legs in the view their numbers before the replay, so that none of them can explain a gap.
func (r *replay) notePlaces(a *Account, keys []string) {
	for _, key := range keys {
		var e entry
		if json.Unmarshal(r.Values[key], &e) != nil {
			continue // the replay reports it
		}
		if leg := r.legOf(&e); leg != nil && leg.Account == a && leg.number == 0 {
			leg.number, leg.stored = a.numberOf(key), string(r.Values[key])
		}
	}
}

// includedBalance decodes the balance in an entry, or returns 0.
func includedBalance(a *Account, e *entry) int64 {
	var document struct{ Balance int64 }
	if a.IsDocument {
		_ = json.Unmarshal(e.Balance, &document) // matches compares the bytes
	} else {
		_ = json.Unmarshal(e.Balance, &document.Balance)
	}
	return document.Balance
}

// numberOf decodes the value of a key, 0 for an absent one.
func numberOf(value []byte) (int64, error) {
	if value == nil {
		return 0, nil
	}
	return strconv.ParseInt(string(value), 10, 64)
}

// matches reports whether a balance has exactly the bytes that the entries give.
func (s *state) matches(a *Account, balance []byte) bool {
	switch {
	case s.number == 0:
		return balance == nil || a.IsDocument && string(balance) == Opening
	case a.IsDocument:
		return string(balance) == fmt.Sprintf(`{"balance":%d,"last":%d}`, s.balance, s.last)
	}
	return string(balance) == strconv.FormatInt(s.balance, 10)
}

// entry applies the entry with the number s.number to s.
func (r *replay) entry(a *Account, s *state, value []byte) error {
	var e entry
	if err := json.Unmarshal(value, &e); err != nil {
		return err
	}
	leg := r.legOf(&e)
	if leg == nil || leg.Account != a || e.At.IsZero() {
		return fmt.Errorf("nobody has appended entry %d", s.number)
	}
	before := s.rate
	s.balance += leg.Amount
	if s.lostTrack {
		s.balance, s.lostTrack = includedBalance(a, &e), false
	}
	s.rate, s.last = e.Rate, e.Transfer
	switch first, twice := r.found[leg]; {
	case twice:
		return fmt.Errorf("a duplicate of entry %d", first.number)
	case !s.matches(a, e.Balance) || s.balance < MinBalance:
		return fmt.Errorf("the replay gives the balance %d", s.balance)
	case s.rate < before:
		return fmt.Errorf("the rate falls from %d", before)
	case leg.told != nil && *leg.told != Result{s.balance, s.number}:
		return fmt.Errorf("the client was told %+v", *leg.told)
	case leg.number != s.number || leg.stored != string(value):
		return fmt.Errorf("an entry has changed from number %d with %s", leg.number, leg.stored)
	}
	r.found[leg] = *s
	return nil
}

func (b *Book) legOf(e *entry) *Leg {
	if e.Transfer < 0 || e.Transfer >= len(b.transfers) || e.Leg < 0 || e.Leg >= len(b.transfers[e.Transfer].Legs) {
		return nil
	}
	return &b.transfers[e.Transfer].Legs[e.Leg]
}

// transfer checks that the view has all entries of t or none, as its outcome and its times allow.
func (r *replay) transfer(t *Transfer) error {
	var found []state
	var missing *Leg
	gone := false
	previous := map[*Account]int64{}
	for i := range t.Legs {
		leg := &t.Legs[i]
		s, ok := r.found[leg]
		switch n := previous[leg.Account]; {
		case ok && n != 0 && s.number != n+1:
			return fmt.Errorf("its entries in %s have the numbers %d and %d", leg.Account.Journal, n, s.number)
		case ok:
			found, previous[leg.Account] = append(found, s), s.number
		case r.gone[leg]:
			gone = true
		case r.covers(leg.Account.Entries()) && !r.excuses(t, leg):
			missing = leg
		}
	}
	switch {
	case missing != nil && (len(found) > 0 || gone):
		return fmt.Errorf("a view has only a part of it: %s lacks an entry", missing.Account.Journal)
	case missing != nil && t.visible < r.Began:
		return fmt.Errorf("it was visible at %v, but %s lacks its entry at %v", t.visible, missing.Account.Journal, r.Began)
	case len(found) == 0:
		return nil
	case t.outcome == aborted:
		return errors.New("it was reported as failed, but has entries")
	case t.began > r.End:
		return fmt.Errorf("it began at %v, but the state of %v has it", t.began, r.End)
	}
	t.visible = min(t.visible, r.End)
	return r.checkRates(t, found)
}

// checkRates checks that the entries of t include the rate of one point in time during t.
func (b *Book) checkRates(t *Transfer, entries []state) error {
	rate := entries[0].rate
	for _, s := range entries {
		if s.rate != rate {
			return fmt.Errorf("its entries include the rates %d and %d", rate, s.rate)
		}
	}
	for _, r := range b.raises {
		if r.end < t.began && rate < r.rate || r.began > t.visible && rate >= r.rate {
			return fmt.Errorf("it includes the rate %d between %v and %v, but the rate became %d between %v and %v",
				rate, t.began, t.visible, r.rate, r.began, r.end)
		}
	}
	return nil
}
