package archive

import (
	"cmp"
	"context"
	"path"
	"regexp"
	"slices"
	"strings"
	"time"
)

// datedFolder matches the folders that have the archive's files, one for each day.
var datedFolder = regexp.MustCompile(`^\d{4}-\d\d-\d\d/$`)

// catalogReader lists a target, or a part of it.
type catalogReader func(context.Context, Target) (*Catalog, error)

// readCatalog lists all files.
func readCatalog(ctx context.Context, t Target) (*Catalog, error) {
	c, folders, err := readTop(ctx, t)
	for i := 0; i < len(folders) && err == nil; i++ {
		err = c.addFolder(ctx, t, folders[i])
	}
	if err != nil {
		return nil, err
	}
	c.link()
	return c, nil
}

// recentFiles lists the folders back to the last full backup, so its time and memory do not depend on --keep. A full backup in a folder
// of the future may be an old one, from a time when the clock was wrong.
func recentFiles(now time.Time) catalogReader {
	isFull := func(f File) bool { return f.Full }
	today := now.UTC().Format(time.DateOnly) + "/"
	return func(ctx context.Context, t Target) (*Catalog, error) {
		c, folders, err := readTop(ctx, t)
		if err != nil {
			return nil, err
		}
		for _, folder := range slices.Backward(onlyDated(folders)) {
			c.dropBeforeLastFull()
			known := len(c.files)
			if err := c.addFolder(ctx, t, folder); err != nil {
				return nil, err
			}
			if folder <= today && slices.ContainsFunc(c.files[known:], isFull) {
				break
			}
		}
		c.link()
		return c, nil
	}
}

func (c *Catalog) dropBeforeLastFull() {
	slices.SortFunc(c.files, compareFiles)
	for i, f := range slices.Backward(c.files) {
		if f.Full {
			c.files = slices.Delete(c.files, 0, i)
			return
		}
	}
}

// readTop returns a catalog of the files outside folders, and the sorted names of the folders.
func readTop(ctx context.Context, t Target) (c *Catalog, folders []string, err error) {
	c = new(Catalog)
	err = t.List(ctx, "", func(name string, size int64) {
		if strings.HasSuffix(name, "/") {
			folders = append(folders, name)
			c.listed++
		} else {
			c.add(name, size)
		}
	})
	if err == nil && c.Ended {
		c.lastNumber, err = readLastNumber(ctx, t)
	}
	slices.SortFunc(c.lags, compareRecords)
	slices.SortFunc(c.keeps, compareRecords)
	slices.Sort(folders)
	return c, slices.Compact(folders), asTargetError(err)
}

func onlyDated(folders []string) []string {
	return slices.DeleteFunc(folders, func(name string) bool { return !datedFolder.MatchString(name) })
}

// readFolder returns the files of one folder, the oldest first.
func readFolder(ctx context.Context, t Target, folder string) ([]File, error) {
	var c Catalog
	err := c.addFolder(ctx, t, folder)
	slices.SortFunc(c.files, compareFiles)
	return c.files, err
}

func (c *Catalog) addFolder(ctx context.Context, t Target, folder string) error {
	return asTargetError(t.List(ctx, folder, c.add))
}

func (c *Catalog) add(name string, size int64) {
	c.listed++
	if f, ok := parseName(name); ok {
		f.Size = size
		c.files = append(c.files, f)
	} else if r, ok := parseRecord(name); ok && r.flag == keepFlag {
		c.keeps = append(c.keeps, r)
	} else if ok {
		c.lags = append(c.lags, r)
	} else if name == endedName {
		c.Ended = true
	} else if ext := path.Ext(name); ext == ".backup" || ext == ".changes" {
		c.Ignored = append(c.Ignored, name)
	}
}

// compareFiles is the order of a catalog. Among the files of one cut, a full backup has the lowest After.
func compareFiles(a, b File) int {
	return cmp.Or(compareCuts(a, b), cmp.Compare(a.After, b.After), cmp.Compare(a.Name, b.Name))
}

// link sorts what was added, and finds the chains and spans.
func (c *Catalog) link() {
	slices.Sort(c.Ignored)
	slices.SortFunc(c.files, compareFiles)
	c.linkChains()
	c.linkSpans()
}
