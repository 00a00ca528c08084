package archive

import (
	"context"
	"slices"
)

// readNameless is readCatalog for a feed. It drops each name that named can compute, which nearly halves the memory of the catalog.
// It skips the folders of other programs.
func readNameless(ctx context.Context, t Target) (*Catalog, error) {
	c, folders, err := readTop(ctx, t)
	folders = onlyDated(folders)
	for i := 0; i < len(folders) && err == nil; i++ {
		err = asTargetError(t.List(ctx, folders[i], c.addNameless))
	}
	if err != nil {
		return nil, err
	}
	c.link()
	return c, nil
}

func (c *Catalog) addNameless(name string, size int64) {
	i := len(c.files)
	c.add(name, size)
	if i < len(c.files) && c.files[i].usualName() == name {
		c.files[i].Name = ""
	}
}

// usualName returns the name that an archiver gives the file.
func (f File) usualName() string { return newFile(f.Number, f.After, f.Time, f.Full).Name }

// named returns the file with its name.
func (f File) named() File {
	if f.Name == "" {
		f.Name = f.usualName()
	}
	return f
}

// withNames returns a copy of the archive whose catalog has all names, as merges need it.
func (a *Archive) withNames() *Archive {
	named, c := *a, *a.Catalog
	c.files = slices.Clone(c.files)
	for i := range c.files {
		c.files[i] = c.files[i].named()
	}
	named.Catalog = &c
	return &named
}
