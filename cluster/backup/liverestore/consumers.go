package liverestore

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/storage/command"
)

// These limit the search for consumer groups in the cluster, which must not read all its keys.
const (
	searchedFolders = 1000
	searchedNames   = 1000 // of one folder
	maxSubfolders   = 100  // a folder with more has one for each user or the like, so the search enters none of them
	searchWorkers   = 8
)

// consumer is a consumer group. This package has another meaning for the word group.
type consumer struct {
	positions, journals string // folders, under their new names
	inBackup            bool
	version             uint64 // of its key group/journals, in the backup if that has it

	repeats uint64 // journals in which it would repeat effects; guarded by check.mu
}

// consumerOf returns the consumer group whose key group/journals an item is, or nil.
func consumerOf(it *Item) *consumer {
	positions, ok := strings.CutSuffix(it.Key, keyformat.GroupJournals)
	if !ok || !strings.HasSuffix(positions, "/") {
		return nil
	}
	journals, path := positions, string(it.Value)
	for strings.HasPrefix(path, "../") && journals != "" {
		journals, path = folderOf(journals[:len(journals)-1]), path[len("../"):]
	}
	journals += path
	if !strings.HasSuffix(journals, "/") || len(journals) > command.MaxKeyBytes || overlap(journals, positions) {
		return nil
	}
	return &consumer{positions: positions, journals: journals, version: it.Version}
}

// folderOf returns a key up to and with its last slash, or "".
func folderOf(key string) string { return key[:strings.LastIndex(key, "/")+1] }

// overlap reports whether a key can have both prefixes.
func overlap(a, b string) bool { return strings.HasPrefix(a, b) || strings.HasPrefix(b, a) }

// searchConsumers looks for consumer groups in the folders of the cluster. It begins with all that contain a journal, and goes down one
// level at a time.
func searchConsumers(ctx context.Context, cluster Cluster, journal string) (found []*consumer, _ error) {
	level := []string{folderOf(journal)}
	for folder := level[0]; folder != ""; {
		folder = folderOf(folder[:len(folder)-1])
		level = append(level, folder)
	}
	for searched := slices.Clone(level); len(level) > 0; {
		views, err := viewFolders(ctx, cluster, level)
		if err != nil {
			return nil, fmt.Errorf("look for consumer groups: %w", err)
		}
		level = nil
		for _, view := range views {
			if view.consumer != nil {
				found = append(found, view.consumer)
			}
			for _, folder := range view.subfolders {
				if len(searched) < searchedFolders && !slices.Contains(searched, folder) {
					searched, level = append(searched, folder), append(level, folder)
				}
			}
		}
	}
	return found, nil
}

// folderView is what the search has found in one folder.
type folderView struct {
	consumer   *consumer // whose positions it has, or nil
	subfolders []string  // that the search enters
}

func viewFolders(ctx context.Context, cluster Cluster, folders []string) ([]folderView, error) {
	views := make([]folderView, len(folders))
	workers, ctx := errgroup.WithContext(ctx)
	workers.SetLimit(searchWorkers)
	for i, folder := range folders {
		workers.Go(func() (err error) {
			views[i], err = viewFolder(ctx, cluster, folder)
			return err
		})
	}
	return views, workers.Wait()
}

func viewFolder(ctx context.Context, cluster Cluster, folder string) (view folderView, _ error) {
	names, err := cluster.Names(ctx, folder, searchedNames)
	if err != nil || len(names) == 0 {
		return view, err
	}
	if len(names) == searchedNames || slices.Contains(names, folder+folderOf(keyformat.GroupJournals)) {
		it, err := cluster.Get(ctx, folder+keyformat.GroupJournals)
		view.consumer = consumerOf(&it)
		if err != nil || view.consumer != nil {
			return view, err
		}
	}
	for _, name := range names {
		own := name[len(folder):]
		isJournal := strings.Contains(own, "{") // a tag names a journal
		if strings.HasSuffix(own, "/") && !isJournal && len(name+keyformat.GroupJournals) <= command.MaxKeyBytes {
			view.subfolders = append(view.subfolders, name)
		}
	}
	if len(view.subfolders) > maxSubfolders {
		view.subfolders = nil
	}
	return view, nil
}
