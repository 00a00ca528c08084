package archive

import (
	"context"
	"errors"
	"io/fs"
	"slices"
)

// lastMoments returns the last moment of each full backup.
func (a *Archive) lastMoments() (moments []*Moment) {
	base := none
	for i := len(a.files) - 1; i >= 0; i-- {
		if a.restorable(i) && a.links[i].base != base {
			base, moments = a.links[i].base, append(moments, a.moment(i))
		}
	}
	slices.Reverse(moments)
	return moments
}

// VerifyBytes returns how many bytes Verify reads.
func (a *Archive) VerifyBytes() int64 {
	total := a.Totals().Bytes
	for _, m := range a.lastMoments() {
		_, bytes := m.Stored()
		total += bytes
	}
	return total
}

// Verify reads every file, and merges the last moment of each full backup. It returns all that is wrong, nothing if ctx ends.
func (a *Archive) Verify(ctx context.Context, progress Progress) (problems []error, err error) {
	reported := map[string]bool{}
	note := func(err error) {
		if failed, ok := errors.AsType[*FileError](err); ok && reported[failed.Name] {
			return
		} else if ok {
			reported[failed.Name] = true
		}
		if err != nil {
			problems = append(problems, err)
		}
	}
	for err := range a.readAll(ctx, a.files, progress, (*reader).verify) {
		if ctx.Err() != nil {
			return nil, ctx.Err()
		}
		note(err)
	}
	for _, m := range a.lastMoments() {
		_, err := m.Check(ctx, progress)
		note(err)
		for _, failed := range m.Damaged {
			note(failed)
		}
	}
	note(a.CheckEndRecord())
	_, err = a.find(When{}, "--at")
	note(err)
	return a.withoutExpired(ctx, problems), ctx.Err()
}

// withoutExpired leaves out the files that an archiver has deleted during the check: they are older than a full backup that still exists.
func (a *Archive) withoutExpired(ctx context.Context, problems []error) []error {
	isMissing := func(err error) bool { return errors.Is(err, fs.ErrNotExist) }
	if !slices.ContainsFunc(problems, isMissing) {
		return problems
	}
	now, err := readCatalog(ctx, a.target)
	if err != nil || now.lastRestorable() == none {
		return problems
	}
	lastFull := now.files[now.links[now.lastRestorable()].base]
	return slices.DeleteFunc(problems, func(err error) bool {
		failed, ok := errors.AsType[*FileError](err)
		if !ok || !isMissing(err) || slices.ContainsFunc(now.files, func(f File) bool { return f.Name == failed.Name }) {
			return false
		}
		f, _ := parseName(failed.Name)
		return f.Number <= lastFull.Number
	})
}
