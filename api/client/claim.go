package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"iter"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/internal/fieldindex"
	"github.com/ringkv/ringkv/internal/jsondoc"
)

// ClaimOptions says which records Claim takes, and for how long.
type ClaimOptions struct {
	// Equal has the values of the leading fields of the index, as in QueryOptions. The next field must have the type time, and says when a
	// record is due. A record without it is never due.
	Equal []any
	// Lease is how long a claimed record is not due, from when the claim is first sent. Default 30 s.
	Lease time.Duration
}

const (
	opClaim      = "claim"
	defaultLease = 30 * time.Second

	// A dispatcher draws from a page of the oldest due records. A longer page means fewer lost races, and a less strict order. So the page
	// doubles after a loss, and otherwise shrinks by an eighth.
	minClaimPage, maxClaimPage = 32, api.MaxListLimit
	// Others claim from the same page, so it soon becomes stale. It serves for at most so many claims, and so long.
	claimsOfPage  = 10
	claimPageLife = time.Second
	// claimRest is the mean rest of a dispatcher that has found too little work. It grows with the page, because losses on short pages mean
	// that there are more dispatchers than jobs.
	claimRest, maxClaimRest = 250 * time.Millisecond, time.Second
)

// Claim takes due records of an index, one for each turn of the loop, and waits while there are none. It moves a record's time to the end
// of the lease, if its version is unchanged, and returns the record with its new value and version.
//
// Each version is claimed at most once, by all callers together. Finish with a write that is conditional on the returned version, and that
// deletes the record or takes it out of the selection. A record that is not finished is due again after its lease, by the clocks of the
// callers. Claims are drawn at random from the oldest 32 to 1,000 due records, so there is no strict order. A waiting caller looks for
// records one to four times a second.
//
// Once the client has reached a node, Claim outlasts outages. It ends only with an error, such as that of ctx, which is the last element.
// Errors: *Error; ErrInvalid if the field after Equal is no time; those of QueryPage and of Patch.
func (c *Client) Claim(ctx context.Context, index string, opts ClaimOptions) iter.Seq2[Item, error] {
	return func(yield func(Item, error) bool) {
		d := dispatcher{c: c, index: index, equal: opts.Equal, lease: cmp.Or(opts.Lease, defaultLease), size: minClaimPage}
		if d.lease < time.Millisecond {
			yield(Item{}, &Error{Op: opClaim, Err: &api.InvalidError{Where: "Lease", Detail: fmt.Sprintf("is %v: give at least 1ms", d.lease)}})
			return
		}
		for {
			item, err := d.next(ctx)
			if !yield(item, err) || err != nil {
				return
			}
		}
	}
}

// dispatcher is one loop over Claim.
type dispatcher struct {
	c     *Client
	index string
	equal []any
	lease time.Duration

	indexID string   // of the last page
	field   []string // the steps to the time in that index; nil until they are known

	size    int    // of the next page
	drawn   []Item // from the last page, and not yet tried
	drawnAt time.Time
	short   bool // the last page had all due records
}

// next waits for a claim.
func (d *dispatcher) next(ctx context.Context) (Item, error) {
	for ctx.Err() == nil && d.c.lifetime.Err() == nil {
		item, rests, err := d.try(ctx)
		switch {
		case item.Version != 0:
			return item, nil
		case err != nil && ctx.Err() == nil && !d.waitsOut(err):
			return Item{}, err
		case err != nil || rests: // if a claim with an unknown outcome has succeeded, its lease expires
			d.drawn = nil
			rest := min(claimRest*time.Duration(d.size)/minClaimPage, maxClaimRest)
			d.c.sleep(ctx, rest/2+rand.N(rest), nil)
		}
	}
	return Item{}, &Error{Op: opClaim, Err: d.c.whyStopped(ctx)}
}

// waitsOut reports whether an error may pass. If no node has ever responded, the addresses may be wrong.
func (d *dispatcher) waitsOut(err error) bool {
	return (isOutage(err) || errors.Is(err, ErrDiskFull)) && slices.ContainsFunc(d.c.topo.Load().nodes, (*endpoint).hasResponded)
}

// try makes one attempt. If it claims nothing, rests says that there is too little work for all dispatchers.
func (d *dispatcher) try(ctx context.Context) (_ Item, rests bool, _ error) {
	if len(d.drawn) == 0 || time.Since(d.drawnAt) > claimPageLife {
		if err := d.draw(ctx); err != nil || len(d.drawn) == 0 {
			return Item{}, true, err
		}
	}
	due := d.drawn[0]
	d.drawn = d.drawn[1:]
	claimed, err := d.c.Patch(ctx, due.Key, d.patch(), IfMatch(due.Version))
	if errors.Is(err, ErrConditionFailed) || errors.Is(err, ErrNotFound) {
		d.drawn = nil
		d.size = min(2*d.size, maxClaimPage)
		return Item{}, d.short, nil
	}
	return Item{Key: due.Key, Value: claimed.Value, Version: claimed.Version}, false, err
}

// draw reads a page, and chooses the records to try.
func (d *dispatcher) draw(ctx context.Context) (err error) {
	if d.field == nil {
		if d.field, err = d.findField(ctx); err != nil {
			return err
		}
	}
	size := d.size
	page, err := d.query(ctx, &QueryOptions{Equal: d.equal, End: time.Now(), KeysOnly: true, PageSize: size})
	d.c.reportMisfits(page.misfits)
	due := page.items
	rand.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })
	d.drawn = due[:min(len(due), claimsOfPage)]
	d.drawnAt = time.Now()
	d.short = page.next == ""
	d.size = max(size-size/8, minClaimPage)
	return err
}

// query reads a page. If the name stands for another index than before, it forgets the field and returns no records.
func (d *dispatcher) query(ctx context.Context, opts *QueryOptions) (listedPage, error) {
	page, err := d.c.queryPage(ctx, d.index, opts)
	if page.indexID != "" && page.indexID != d.indexID {
		d.indexID = page.indexID
		d.field = nil
		page.items = nil
	}
	return page, err
}

// patch returns the patch that begins a lease now. Python 3.9 parses a fraction only if it has three or six digits.
func (d *dispatcher) patch() any {
	var patch any = time.Now().Add(d.lease).UTC().Format("2006-01-02T15:04:05.000000Z")
	for _, name := range slices.Backward(d.field) {
		patch = map[string]any{name: patch}
	}
	return patch
}

// findField returns the steps to the field that says when a record is due. It queries first, because only the error of a query says
// why an index is missing.
func (d *dispatcher) findField(ctx context.Context) (_ []string, err error) {
	ctx, o := d.c.observe(ctx, opClaim, "")
	defer o.end(&err)
	if _, err := d.query(ctx, &QueryOptions{KeysOnly: true, Limit: 1}); err != nil {
		return nil, err
	}
	list, err := d.c.allIndexes(ctx, opClaim)
	for _, name := range [...]string{d.c.space.indexName(d.index), d.index} {
		i := slices.IndexFunc(list, func(s api.IndexStatus) bool { return s.Name == name })
		if i < 0 {
			continue
		}
		if rest := list[i].Fields[min(len(d.equal), len(list[i].Fields)):]; len(rest) > 0 && rest[0].Type == string(fieldindex.Time) {
			return jsondoc.Steps(rest[0].Field)
		}
		const text = "%w: in the index %s, the field after Equal must have the type time. Equal has %d values, and the fields are %v"
		return nil, &Error{Op: opClaim, Err: fmt.Errorf(text, ErrInvalid, d.index, len(d.equal), shortForms(list[i].Fields))}
	}
	return nil, cmp.Or(err, error(&Error{Op: opClaim, Err: fmt.Errorf("%w: the node does not list the index %s yet", ErrUnavailable, d.index)}))
}

func shortForms(fields []api.IndexField) (forms []string) {
	for _, f := range fields {
		forms = append(forms, f.Field+":"+f.Type)
	}
	return forms
}
