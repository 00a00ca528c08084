package cluster

import (
	"bytes"
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backups"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/cluster/requests/keys"
	"github.com/ringkv/ringkv/cluster/requests/listing"
	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/storage"
)

func inParallel(n int, do func(i int)) {
	var all sync.WaitGroup
	for first := range 64 {
		all.Go(func() {
			for i := first; i < n; i += 64 {
				do(i)
			}
		})
	}
	all.Wait()
}

// defineGroups stores groups of the journals in "j/", as workers of 0.9.0 do.
func (c *testCluster) defineGroups(groups ...string) {
	c.t.Helper()
	for _, positions := range groups {
		w := keys.Write{Key: []byte(positions + keyformat.GroupJournals), Value: []byte(keyformat.RelativePath(positions, "j/"))}
		_, _, err := c.nodes[0].Write(c.t.Context(), w)
		c.must("define", err)
	}
}

// groupsAt returns the positions of the groups that a node lists, and the number of pages that it has read.
func groupsAt(ctx context.Context, n *Node) (names []string, pages int, _ error) {
	groups, err := listing.Groups(ctx, func(ctx context.Context, l listing.List) (listing.Page, error) {
		ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
		defer cancel()
		pages++
		return n.List(ctx, l)
	})
	for _, g := range groups {
		names = append(names, g.Positions)
	}
	return names, pages, err
}

// wantListed requires that all nodes list these groups. It returns the most pages that one has read.
func (c *testCluster) wantListed(want ...string) (most int) {
	c.t.Helper()
	for _, n := range c.nodes {
		got, pages, err := groupsAt(c.t.Context(), n)
		if err != nil || !slices.Equal(got, want) {
			c.t.Fatalf("%s lists %d groups, %.5q…, %v; want %d", n.cfg.Name, len(got), got[:min(len(got), 5)], err, len(want))
		}
		most = max(most, pages)
	}
	return most
}

func (c *testCluster) groupsAreIndexed() bool {
	return !slices.ContainsFunc(c.nodes, func(n *Node) bool {
		v := n.engine.View()
		defer v.Close()
		return !storage.IndexBuilt(v, feature.ProtectedKeys)
	})
}

func TestGroupsAreListedWithAndWithoutTheIndex(t *testing.T) {
	t.Parallel()
	for _, replicas := range []int{1, 3} {
		t.Run(fmt.Sprint(replicas, " replicas"), func(t *testing.T) {
			t.Parallel()
			inVirtualTime(t, func(t *testing.T) {
				c := newTestCluster(t, 3, slowTicks, func(c *Config) { c.Replicas = replicas })
				inParallel(400, func(i int) {
					_, _, err := c.nodes[0].Write(t.Context(), keys.Write{Key: fmt.Appendf(nil, "%03d/entry", i), Value: make([]byte, 30_000)})
					c.must("put", err)
				})
				c.must("put", c.put(0, "docs/group/journals"))
				groups := []string{"000/", "199/", "199/a/", "399/", "\xff/"}
				c.defineGroups(groups...)
				c.wait("the index", c.groupsAreIndexed)
				if pages := c.wantListed(groups...); pages != 1 {
					t.Errorf("with the index the list takes %d pages", pages)
				}

				c.fill(tight, 0, 1, 2) // the build waits for space
				for _, n := range c.nodes {
					n.executor.Do((*worker.Worker).RebuildIndex)
				}
				time.Sleep(time.Second)
				c.must("delete", c.delete(0, "000/group/journals"))
				if pages := c.wantListed(groups[1:]...); pages == 1 {
					t.Error("without the index, one page has read all keys")
				}
				c.fill(plenty, 0, 1, 2)
				c.wait("the index", c.groupsAreIndexed)
				if pages := c.wantListed(groups[1:]...); pages != 1 {
					t.Errorf("with the new index the list takes %d pages", pages)
				}
			})
		})
	}
}

// The list has several pages, before and after an upgrade.
func TestManyGroupsAreListedAtEveryLevel(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		first := true
		c := newTestCluster(t, 2, slowTicks, func(c *Config) {
			c.Replicas = 1
			if first {
				c.Expect, c.FoundingLevel, first = 1, feature.ProtectedKeys-1, false
			}
		})
		groups := make([]string, 1300)
		inParallel(len(groups), func(i int) {
			groups[i] = fmt.Sprintf("%04d/", i)
			c.defineGroups(groups[i])
			c.must("put", c.put(0, groups[i]+"{1}"))
		})
		if c.wantListed(groups...); c.nodes[1].Level() >= feature.ProtectedKeys || c.groupsAreIndexed() {
			t.Fatal("the cluster is upgraded already")
		}
		c.must("finish the upgrade", c.nodes[0].Upgrades().Finish(t.Context()))
		c.wantListed(groups...)
		c.wait("the index", c.groupsAreIndexed)
		c.wantListed(groups...)
	})
}

func TestListOfGroupsFailsWithoutAPartition(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		c := newTestCluster(t, 3, slowTicks, func(c *Config) { c.Replicas = 1 })
		c.defineGroups("a/", "b/", "c/", "d/", "e/", "f/")
		c.wantWarnings(80 * time.Second)
		c.close(2, c.nodes[2])
		if got, _, err := groupsAt(t.Context(), c.nodes[0]); err == nil || got != nil {
			t.Errorf("got %q, %v", got, err)
		}
		time.Sleep(2 * time.Minute)
		if got := c.nodes[0].ConsumerGroups().List(); len(got) != 6 {
			t.Errorf("the reports are %+v", got)
		}
	})
}

// A transaction may have committed before its partitions have applied it. Other locked keys must not hold the list up.
func TestListOfGroupsWaitsOnlyForLockedDefinitions(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		nodes := pair(t)
		put(t, nodes[0], "a/group/journals", "../j/")
		other := prepare(t, nodes[0], 1, "other", "v")
		open := []prepared{prepare(t, nodes[0], 2, "a/group/journals", ""), prepare(t, nodes[0], 3, "b/group/journals", "../j/")}
		var lists sync.WaitGroup
		for _, n := range nodes {
			lists.Go(func() {
				if got, _, err := groupsAt(t.Context(), n); err != nil || !slices.Equal(got, []string{"b/"}) {
					t.Errorf("got %q, %v", got, err)
				}
			})
		}
		waiting(t, nodes, 2)
		for _, p := range open {
			p.commit()
		}
		lists.Wait()
		other.commit()
	})
}

func TestRestoredGroupsAreListedAndMonitored(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		from, to := newTestCluster(t, 1, slowTicks), newTestCluster(t, 1, slowTicks)
		from.defineGroups("a/", "b/")
		_, err := to.nodes[0].restores.Restore(t.Context(), bytes.NewReader(from.backup("")), backups.RestoreOptions{})
		to.must("restore", err)
		from.close(0, from.nodes[0])
		to.wantListed("a/", "b/")
		to.wantWarnings(5 * time.Minute)
		to.wantWarnings(80*time.Second, "a/", "b/")
	})
}

func TestGroupsOfAStandbyCountFromItsPromotion(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		p := newStandbyPair(t, 1, slowTicks)
		p.source.defineGroups("a/", "deleted/")
		p.step(0)
		p.source.defineGroups("b/")
		p.source.must("delete", p.source.delete(0, "deleted/group/journals"))
		p.step(0)
		p.source.close(0, p.source.nodes[0])
		p.standby.wantWarnings(7 * time.Minute)
		if got, _, err := groupsAt(t.Context(), p.standby.nodes[0]); err == nil {
			t.Errorf("a standby lists %q", got)
		}
		p.promote()
		p.standby.wantListed("a/", "b/")
		p.standby.wantWarnings(5 * time.Minute)
		p.standby.wantWarnings(80*time.Second, "a/", "b/")
	})
}
