package archive

import (
	"context"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"
)

// foldersAtATime covers the default --keep. A failover waits for the listing, and a bucket needs up to 44 requests for each folder.
const foldersAtATime = 8

// readNameless is readCatalog for a feed. It drops each name that named can compute, which nearly halves the memory of the catalog.
// It skips the folders of other programs.
func readNameless(ctx context.Context, t Target) (*Catalog, error) {
	c, folders, err := readTop(ctx, t)
	if err != nil {
		return nil, err
	}
	var mu sync.Mutex // guards c
	add := func(name string, size int64) {
		mu.Lock()
		defer mu.Unlock()
		c.addNameless(name, size)
	}
	g, listing := errgroup.WithContext(ctx)
	g.SetLimit(foldersAtATime)
	for _, folder := range onlyDated(folders) {
		g.Go(func() error { return asTargetError(t.List(listing, folder, add)) })
	}
	if err := g.Wait(); err != nil {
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
