package archive

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/ringkv/ringkv/storage/command"
)

// isDamage reports whether an error is due to a file's content, or to a sector that the disk cannot read.
func isDamage(err error) bool { return !isTargetError(err) || errors.Is(err, syscall.EIO) }

// Check merges the files without a result. It leaves out damaged files if others lead to the moment, and names them in Damaged. If the
// moment's own file is damaged, File may become an earlier one with the same number. Errors: *FileError, ErrMismatch.
func (m *Moment) Check(ctx context.Context, progress Progress) (Contents, error) {
	discard := sink{
		record: func(*command.RestoredRecord) error { return nil },
		block:  func() error { return nil },
	}
	c, i := m.archive.Catalog, m.index
	m.Damaged = nil
	for {
		chain := c.chain(i)
		_, found, err := m.archive.merge(ctx, chain, progress, discard)
		if err == nil {
			m.File, m.chain, m.checked = chain[0], chain, true
			return found, nil
		}
		failed, ok := errors.AsType[*FileError](err)
		if !ok || !isDamage(err) {
			return Contents{}, err
		}
		m.Damaged = append(m.Damaged, failed)
		m.findMoreDamage(ctx, c.files[c.links[i].base:c.indexOf(failed.Name)])
		c = c.without(m.Damaged)
		i = m.findIn(c)
		// A foreign file may be the only sign that two histories are mixed, so no merge goes around it.
		if i == none || errors.Is(err, ErrForeignFile) {
			return Contents{}, c.offerAround(m.File, err)
		}
	}
}

// findMoreDamage verifies the files of changes that a failed merge has not reached. Otherwise each damaged one would cost another merge.
func (m *Moment) findMoreDamage(ctx context.Context, files []File) {
	changes := slices.DeleteFunc(slices.Clone(files), func(f File) bool { return f.Full })
	for err := range m.archive.readAll(ctx, changes, nil, (*reader).verify) {
		failed, ok := errors.AsType[*FileError](err)
		if !ok {
			continue
		}
		if !isDamage(err) || errors.Is(err, ErrForeignFile) {
			return // the next merge reports it, if it needs the file
		}
		m.Damaged = append(m.Damaged, failed)
	}
}

// findIn returns the file of c that restores the moment, or none.
//
// Files with one number have the same keys, so an earlier one can stand in for the moment's. The exception is a file whose After is its
// Number: it may have been stored for a revoked token, which the file before it would make valid again.
func (m *Moment) findIn(c *Catalog) int {
	all := m.archive.Catalog
	for k := m.index; k >= 0 && all.files[k].Number == m.Number; k-- {
		if i := c.indexOf(all.files[k].Name); i != none && c.restorable(i) {
			return i
		}
		if !m.byNumber && (all.files[k].After == m.Number || !all.links[k].continues) {
			break
		}
	}
	return none
}

func (c *Catalog) indexOf(name string) int {
	return slices.IndexFunc(c.files, func(f File) bool { return f.Name == name })
}

// without returns the catalog that the archive would have without some files.
func (c *Catalog) without(damaged []*FileError) *Catalog {
	names := make(map[string]bool, len(damaged))
	for _, d := range damaged {
		names[d.Name] = true
	}
	rest := *c
	rest.files = slices.DeleteFunc(slices.Clone(c.files), func(f File) bool { return names[f.Name] })
	rest.linkChains()
	rest.linkSpans()
	return &rest
}

// offerAround adds to an error the nearest moments on both sides of one that cannot be restored.
func (c *Catalog) offerAround(lost File, err error) error {
	before := none
	for i, f := range c.files {
		if !c.restorable(i) || f.Name == lost.Name {
			continue
		}
		if compareCuts(f, lost) > 0 {
			err = fmt.Errorf("%w\nThe next restore point without that file is --at %s", err, FormatTime(f.Time))
			break
		}
		before = i
	}
	if before != none {
		err = fmt.Errorf("%w\nThe last earlier restore point without that file is --at %s", err, FormatTime(c.files[before].Time))
	}
	return err
}
