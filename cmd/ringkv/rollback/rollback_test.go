package rollback_test

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/rollback"
	"github.com/ringkv/ringkv/internal/keyformat"
)

func TestRollbackRepairsEffectsBesideAWorker(t *testing.T) {
	inScene(t, func(s *scene) {
		early, _ := s.begin()
		s.append("{7}", "20")
		s.append("{8}", "5")
		s.settle(values{"{7}": "30", "{8}": "5"})
		s.transact(client.NewTxn().Delete("sum/{7}").Put("sum/stray", nil).Put("summer", []byte("kept")))
		damaged := s.backup("")

		s.rollBack(to(early), rollback.Count{Journals: 2, Again: 2})
		s.settle(values{"{7}": "30", "{8}": "5"})
		s.rollBack(to(damaged), rollback.Count{Journals: 2})
		s.settle(values{"{8}": "5", "stray": ""})
		s.rollBack(to(nil), rollback.Count{Journals: 2, Again: 3})
		s.settle(values{"{7}": "30", "{8}": "5"})
		if got := s.folder("")["summer"]; got != "kept" {
			s.Errorf("a key beside the effects is %q", got)
		}
	})
}

func TestInterruptedAtEachRequest(t *testing.T) {
	inScene(t, func(s *scene) {
		early, _ := s.begin()
		s.append("{7}", "20")
		s.append("{8}", "5")
		want := values{"{7}": "30", "{8}": "5"}
		s.settle(want)
		var calls atomic.Int64
		var interrupt context.CancelFunc
		c := s.connect(func(*client.Call) {
			if calls.Add(-1) == 0 {
				interrupt()
			}
		})
		waited := 0
		for n := int64(1); ; n++ {
			calls.Store(n)
			ctx, cancel := context.WithCancel(s.ctx)
			interrupt = cancel
			_, err := run(ctx, c, to(early))
			if cancel(); err == nil {
				break
			}
			if !errors.Is(err, context.Canceled) {
				s.Fatalf("interrupted at request %d: %v", n, err)
			}
			if s.state() == keyformat.RollingBack {
				waited++
				time.Sleep(5 * time.Second) // for a worker that would not wait
				s.rollBack(to(early), rollback.Count{Journals: 2, Again: 2})
				s.settle(want)
			} else if got := s.folder("sum/"); !maps.Equal(got, want) {
				s.Fatalf("interrupted at request %d, an active group has the sums %v", n, got)
			}
		}
		if s.settle(want); waited < 10 {
			s.Errorf("only %d interruptions have left the group waiting", waited)
		}
	})
}

// The second run comes before each write of the first in turn. No worker runs, so any later write of the first would show.
func TestSecondRunOverridesTheFirst(t *testing.T) {
	inScene(t, func(s *scene) {
		early, stop := s.begin()
		s.append("{7}", "20")
		s.append("{8}", "5")
		s.settle(values{"{7}": "30", "{8}": "5"})
		stop()
		late, positions := s.backup(""), s.folder("at/")
		var writes atomic.Int64
		c := s.connect(func(call *client.Call) {
			if call.Op == "transact" && writes.Add(-1) == 0 {
				if _, err := run(s.ctx, s.c, to(late)); err != nil {
					s.Errorf("the second run: %v", err)
				}
			}
		})
		for n := int64(1); ; n++ {
			writes.Store(n)
			_, err := run(s.ctx, c, to(early))
			if err == nil && writes.Load() > 0 && n > 5 {
				return
			}
			if !errors.Is(err, rollback.ErrOverridden) {
				s.Fatalf("overridden at write %d: %v", n, err)
			}
			if got := s.folder("at/"); !maps.Equal(got, positions) || s.state() != keyformat.Active {
				s.Fatalf("overridden at write %d: the group is %s at %v, want %v", n, s.state(), got, positions)
			}
			s.settle(values{"{7}": "30", "{8}": "5"})
		}
	})
}

// The worker wakes between the positions and the effects. If it could commit then, the rollback would wipe that effect. The rollback
// leaves the value of one position as it is, and the other journal has none yet.
func TestPendingCommitsFail(t *testing.T) {
	inScene(t, func(s *scene) {
		early, stop := s.begin()
		stop()
		s.append("{7}", "20")
		s.append("{8}", "5")
		var frozen atomic.Int64
		thawed := make(chan struct{})
		s.work(func(ctx context.Context, tx *client.Tx, e client.GroupEntry) error {
			frozen.Add(1)
			<-thawed
			return add(ctx, tx, e)
		})
		s.await("both calls have begun", func() bool { return frozen.Load() == 2 })
		s.rollBack(to(beforeEffects(early, func() {
			close(thawed)
			time.Sleep(5 * time.Second)
		})), rollback.Count{Journals: 2, Again: 2})
		s.settle(values{"{7}": "30", "{8}": "5"})
	})
}

func TestMissingEntriesAreCounted(t *testing.T) {
	inScene(t, func(s *scene) {
		early, _ := s.begin()
		s.append("{7}", "200", "3000", "40000", "500000", "6000000")
		s.append("{8}", "5")
		s.settle(values{"{7}": "6543210", "{8}": "5"})
		s.deleteEntries("{7}", 1) // the source has handled it
		s.put("ledger/{7}/0000000000000000002-note", "no entry")
		s.rollBack(to(early), rollback.Count{Journals: 2, Again: 6})
		s.settle(values{"{7}": "6543210", "{8}": "5"})

		s.deleteEntries("{8}", 1)
		s.refused(to(early), "1 entry is gone")
		s.deleteEntries("{7}", 2, 3, 5)
		s.refused(to(early), "4 entries are gone, so their effects would be lost: choose a later point, or add --accept-loss")
		s.refused(to(nil), "5 entries are gone")
		s.rollBack(accepting(early), rollback.Count{Journals: 2, Again: 2, Lost: 4, Ahead: 1})
		s.settle(values{"{7}": "40010"})
	})
}

func TestDeletedJournalsAreCounted(t *testing.T) {
	inScene(t, func(s *scene) {
		s.append("{done}", "1", "1")
		s.work(add)
		s.append("{7}", "10", "10", "10")
		s.settle(values{"{7}": "30", "{done}": "2"})
		early := s.backup("")
		s.deleteJournal("{done}")
		s.rollBack(to(early), rollback.Count{Journals: 1})

		s.append("{7}", "10", "10")
		s.append("{brief}", "3", "3")
		s.settle(values{"{7}": "50", "{brief}": "6", "{done}": "2"})
		s.deleteJournal("{7}")
		s.deleteJournal("{brief}")
		s.append("{7}", "1", "1", "1", "1") // another journal, which has passed the source's position
		all := values{"{7}": "54", "{brief}": "6", "{done}": "2"}
		s.settle(all)
		late := s.backup("")

		s.refused(to(early), "4 entries are gone")
		s.rollBack(accepting(early), rollback.Count{Journals: 1, Again: 4, Lost: 4})
		s.settle(values{"{7}": "34", "{done}": "2"})
		s.rollBack(to(s.backup("")), rollback.Count{Journals: 1})
		s.rollBack(to(late), rollback.Count{Journals: 1})
		s.settle(all)
		s.refused(to(early), "4 entries are gone")
		s.refused(to(nil), "9 entries are gone")
	})
}

// The count has seen the journal, and then finds its entries in group/ended.
func TestJournalDeletedDuringTheCountIsNoLoss(t *testing.T) {
	inScene(t, func(s *scene) {
		early, _ := s.begin()
		var once sync.Once
		c := s.connect(func(call *client.Call) {
			if call.Key == client.EntryKey("ledger/{7}", 1) {
				once.Do(func() { s.deleteJournal("{7}") })
			}
		})
		if count, err := run(s.ctx, c, to(early)); err != nil || count != (rollback.Count{}) {
			s.Fatalf("%+v, %v", count, err)
		}
		if got := s.folder("at/"); len(got) > 0 {
			s.Errorf("the positions are %v", got)
		}
	})
}

func TestJournalBegunDuringTheRollbackIsHandledOnce(t *testing.T) {
	inScene(t, func(s *scene) {
		early, _ := s.begin()
		s.rollBack(to(beforeEffects(early, func() {
			s.append("{8}", "5")
			time.Sleep(5 * time.Second)
		})), rollback.Count{Journals: 1})
		s.settle(values{"{7}": "10", "{8}": "5"})
	})
}

func TestGrownLossReturnsToThePreviousState(t *testing.T) {
	for _, previous := range []keyformat.GroupState{keyformat.Active, keyformat.RollingBack, ""} {
		t.Run(string(previous), func(t *testing.T) {
			inScene(t, func(s *scene) {
				early, stop := s.begin()
				s.append("{7}", "20")
				s.settle(values{"{7}": "30"})
				stop()
				switch previous {
				case keyformat.RollingBack:
					ctx, interrupt := context.WithCancel(s.ctx)
					_, _ = run(ctx, s.c, to(beforeEffects(early, interrupt)))
				case "":
					s.must(s.c.DeleteGroup(s.ctx, "at/"))
				}
				positions, own := s.folder("at/"), s.folder("at/group/")
				plan, err := rollback.Prepare(s.ctx, s.c, accepting(early))
				s.must(err)
				s.deleteEntries("{7}", 2)
				_, err = plan.Run(s.ctx)
				s.wantRefusal(err, "more entries are gone")
				if s.state() != previous || !maps.Equal(s.folder("at/"), positions) || !maps.Equal(s.folder("at/group/"), own) {
					s.Errorf("the group is %q at %v, want %v", s.state(), s.folder("at/"), positions)
				}
				s.settle(values{"{7}": "30"})
			})
		})
	}
}

func TestChangedJournalStops(t *testing.T) {
	inScene(t, func(s *scene) {
		early, _ := s.begin()
		s.append("{7}", "20")
		s.settle(values{"{7}": "30"})
		s.put(client.EntryKey("ledger/{7}", 1), "11")
		s.rollBack(to(early), rollback.Count{Journals: 1, Changed: 1})
		s.settle(values{"{7}": "10"})
		stopped := s.backup("")

		s.put(client.EntryKey("ledger/{7}", 1), "10") // only its version differs now
		s.rollBack(to(early), rollback.Count{Journals: 1, Again: 1})
		if got := s.folder("at/problems/"); len(got) > 0 {
			s.Errorf("the stored problems are %v", got)
		}
		s.settle(values{"{7}": "30"})

		s.rollBack(to(stopped), rollback.Count{Journals: 1, Changed: 1})
		s.settle(values{"{7}": "10"})
		if got := s.folder("at/")["{7}"]; got != "1@changed" {
			s.Errorf("the position is %s", got)
		}
	})
}

func TestEffectsGetTheirTypesAndTTLs(t *testing.T) {
	const small, large = 3000, 10 // more than a transaction takes, by number and by size
	inScene(t, func(s *scene) {
		s.must(s.c.CreateGroup(s.ctx, sums))
		fill := func(name string) {
			_, err := s.c.Import(s.ctx, func(yield func(client.Item, error) bool) {
				for i := range small {
					if !yield(client.Item{Key: fmt.Sprintf("sum/{1}/%s%d", name, i)}, nil) {
						return
					}
				}
			}, client.ImportOptions{})
			s.must(err)
		}
		fill("old")
		value := bytes.Repeat([]byte{0xff}, 1<<20)
		for i := range large {
			s.transact(client.NewTxn().PutAs(fmt.Sprintf("sum/{1}/\xff%d", i), "image/png", value, client.TTL(time.Hour)))
		}
		s.put("sum/lasting", "1")
		source := s.backup("")
		fill("new")
		for i := range large {
			s.put(fmt.Sprintf("sum/{1}/\xff%d", i), "damaged")
		}
		s.transact(client.NewTxn().Put("sum/lasting", []byte("1"), client.TTL(time.Hour)))

		s.rollBack(to(source), rollback.Count{})
		for prefix, want := range map[string]int{"sum/{1}/old": small, "sum/{1}/new": 0} {
			if got, err := s.c.Count(s.ctx, prefix); err != nil || got != want {
				s.Errorf("%d keys begin with %s, want %d: %v", got, prefix, want, err)
			}
		}
		for i := range large {
			it, err := s.c.Get(s.ctx, fmt.Sprintf("sum/{1}/\xff%d", i))
			if err != nil || !bytes.Equal(it.Value, value) || it.ContentType != "image/png" || it.TTL < 59*time.Minute {
				s.Errorf("%q has %d bytes of %s for %v: %v", it.Key, len(it.Value), it.ContentType, it.TTL, err)
			}
		}
		if it, err := s.c.Get(s.ctx, "sum/lasting"); err != nil || it.TTL != 0 {
			s.Errorf("a key without a TTL has got %v: %v", it.TTL, err)
		}
	})
}

func TestOwnKeysAreNoEffects(t *testing.T) {
	inScene(t, func(s *scene) {
		s.must(s.c.CreateGroup(s.ctx, client.Group{Journals: "ledger/", Positions: "points/at/", Effects: []string{"points/"}}))
		s.put("points/{7}", "1")
		s.put("points/at/note", "kept")
		s.rollBack(rollback.Request{Positions: "points/at/"}, rollback.Count{})
		if effects, own := s.folder("points/"), s.folder("points/at/"); len(effects) > 0 || own["note"] != "kept" {
			s.Errorf("the effects are %v, and the group's keys %v", effects, own)
		}
	})
}

func TestLackingGroupIsCreated(t *testing.T) {
	inScene(t, func(s *scene) {
		s.append("{old}", "1")
		s.append("{7}", "10")
		stop := s.work(add)
		s.settle(values{"{7}": "10", "{old}": "1"})
		first := s.backup("")
		s.deleteJournal("{old}")
		early := s.backup("")
		s.append("{7}", "20")
		s.settle(values{"{7}": "30", "{old}": "1"})
		stop()
		s.must(s.c.DeleteGroup(s.ctx, "at/"))
		s.refused(to(nil), `the group "at/" does not exist`)
		s.refused(to(first), "cannot be counted") // nothing says how far {old} has got

		ctx, interrupt := context.WithCancel(s.ctx)
		if _, err := run(ctx, s.c, to(beforeEffects(early, interrupt))); !errors.Is(err, context.Canceled) {
			s.Fatal(err)
		}
		s.rollBack(to(early), rollback.Count{Journals: 1, Again: 1})
		s.work(add)
		s.settle(values{"{7}": "30", "{old}": "1"})
		s.refused(to(nil), "1 entry is gone")
	})
}

// A lost partition can take any of the group's keys with it.
// The tally of the new group passes that of the later source only by chance, and would hide the journals that were deleted since.
func TestRecreatedGroupCountsNoLossesOfItsFirstLife(t *testing.T) {
	inScene(t, func(s *scene) {
		early, stop := s.begin()
		s.append("{first}", "1")
		s.settle(values{"{7}": "10", "{first}": "1"})
		s.deleteJournal("{first}")
		stop()
		late := s.backup("")
		s.transact(client.NewTxn(client.Managed()).Delete("at/group/journals").Delete("at/group/ended").Delete("at/{7}"))
		s.rollBack(to(early), rollback.Count{Journals: 1})

		s.work(add)
		s.append("{second}", "1")
		s.settle(values{"{7}": "10", "{second}": "1"})
		s.deleteJournal("{second}")
		s.refused(to(late), "cannot be counted")
	})
}

func TestLostKeysAreRepaired(t *testing.T) {
	inScene(t, func(s *scene) {
		early, stop := s.begin()
		s.append("{7}", "20")
		s.append("{brief}", "1", "1")
		s.settle(values{"{7}": "30", "{brief}": "2"})
		s.deleteJournal("{brief}")
		stop()
		late := s.backup("")
		lose := func(key string) { s.transact(client.NewTxn(client.Managed()).Delete(key)) }

		lose("at/group/journals")
		s.refused(to(early), "2 entries are gone")
		s.rollBack(accepting(early), rollback.Count{Journals: 1, Again: 1, Lost: 2})

		lose("at/group/ended")
		lose("at/{7}")
		s.refused(to(late), "cannot be counted")
		s.rollBack(accepting(late), rollback.Count{Journals: 1, Uncounted: true})
		s.refused(to(early), "2 entries are gone")
		s.work(add)
		s.settle(values{"{7}": "30", "{brief}": "2"})

		lose("ledger/{7}")
		s.rollBack(accepting(early), rollback.Count{Lost: 3}) // both entries of {brief}, and entry 2 of {7}
		if got := s.folder("at/"); len(got) > 0 {
			s.Errorf("the positions are %v", got)
		}
	})
}

// Only its position shows that the group has handled a journal whose counter was lost, and that the source does not know.
func TestLostJournalsAreCounted(t *testing.T) {
	inScene(t, func(s *scene) {
		early, _ := s.begin()
		s.append("{gone}", "1", "1")
		s.append("{again}", "1", "1", "1")
		s.settle(values{"{7}": "10", "{gone}": "2", "{again}": "3"})
		s.transact(client.NewTxn(client.Managed()).Delete("ledger/{gone}").Delete("ledger/{again}"))
		s.deleteEntries("{again}", 1, 2, 3)
		s.append("{again}", "7")

		s.refused(to(early), "5 entries are gone")
		s.refused(to(nil), "5 entries are gone")
		s.rollBack(accepting(early), rollback.Count{Journals: 2, Again: 1, Lost: 5})
		s.settle(values{"{7}": "10", "{again}": "7"})
	})
}

// Workers of 0.9.0 may have finished journals of which nothing is left.
func TestStartOfAnAdoptedGroupCannotBeCounted(t *testing.T) {
	inScene(t, func(s *scene) {
		s.put("at/group/journals", "../ledger/")
		s.put("sum/{finished}", "5")
		s.append("{7}", "10")
		s.work(add)
		s.settle(values{"{7}": "10", "{finished}": "5"})
		s.refused(to(nil), "cannot be counted")
	})
}

func TestSourceBeforeTheAdoption(t *testing.T) {
	inScene(t, func(s *scene) {
		version := map[string]api.Version{}
		for _, name := range []string{"{7}", "{any}", "{start}", "{replaced}", "{low}", "{stopped}"} {
			s.put("ledger/"+name, "1")
			put, err := s.c.Put(s.ctx, client.EntryKey("ledger/"+name, 1), []byte("10"))
			s.must(err)
			version[name] = put.Version
		}
		s.put("at/group/journals", "../ledger/")
		s.put("at/{7}", fmt.Sprintf("1.%d", version["{7}"]))
		s.put("at/{any}", "1.0")
		s.put("at/{start}", "start")
		s.put("at/{replaced}", fmt.Sprintf("1.%d", version["{replaced}"]+1))
		s.put("at/{low}", "2.0")
		s.put("at/{stopped}", "1.0")
		s.put("at/problems/{stopped}", `{"kind":"changed","position":"1.0"}`)
		s.put("ledger/{balance}", "500")
		s.append("{new}", "10") // a worker of 0.9.0 also handles journals that have an ID
		s.put("at/{new}", "1.0")
		s.put("sum/{7}", "10")
		old := s.backup("")
		s.refused(to(old), "is still one of 0.9.0")

		s.work(add)
		s.settle(values{"{7}": "10", "{start}": "10"})
		s.append("{7}", "20")
		s.append("{low}", "20")
		s.refused(to(old), "losses since that point cannot be counted: add --accept-loss")
		s.refused(to(nil), "cannot be counted")
		s.rollBack(accepting(old), rollback.Count{Journals: 7, Changed: 3, Again: 2, Uncounted: true})
		s.settle(values{"{7}": "30", "{start}": "10"})
		got := s.folder("at/")
		if position := got["{new}"]; !strings.HasPrefix(position, "1@") || position == "1@0" || position == "1@changed" {
			s.Errorf("the position in a journal with an ID is %s", position)
		}
		delete(got, "{new}")
		want := values{
			"{7}": "2@0", "{any}": "1@0", "{start}": "1@0",
			"{replaced}": "1@changed", "{low}": "2@changed", "{stopped}": "1@changed",
		}
		if !maps.Equal(got, want) {
			s.Errorf("the positions are %v, want %v", got, want)
		}
	})
}

func TestUnfitSources(t *testing.T) {
	inScene(t, func(s *scene) {
		before := s.backup("")
		early, stop := s.begin()
		stop()
		var during *rollback.Source
		s.rollBack(to(beforeEffects(early, func() { during = s.backup("") })), rollback.Count{Journals: 1})
		s.refused(to(before), "the group was not active at that point")
		s.refused(to(during), "the group was not active at that point")
		s.refused(to(s.backup("at/")), `the source lacks "sum/"`)
		s.refused(to(s.backup("sum/")), `the source lacks "at/"`)
		s.refused(to(s.backup("at/group/")), `the source lacks "at/"`)

		s.must(s.c.DeleteGroup(s.ctx, "at/"))
		s.must(s.c.CreateGroup(s.ctx, sums))
		s.refused(to(early), "cannot be counted")
	})
}

func TestRefusedGroups(t *testing.T) {
	inScene(t, func(s *scene) {
		define := func(positions, journals, rest string) {
			s.plant(positions+"group/journals", keyformat.TypeGroup, fmt.Sprintf(`{"id":"1","journals":%q,%s}`, journals, rest))
		}
		with := func(effects ...string) rollback.Request { return rollback.Request{Positions: "at/", Effects: effects} }
		s.plant("at/group/ended", keyformat.TypeGroup, "0")
		define("at/", "../ledger/", `"state":"starting"`)
		s.refused(with("sum/"), "ringkv group create")
		define("at/", "../ledger/", `"state":"deleting"`)
		s.refused(with("sum/"), "ringkv group delete")
		define("at/", "../moved/", `"state":"active","effects":[]`)
		s.rollBack(with(), rollback.Count{})
		moved := s.backup("")
		define("at/", "../ledger/", `"state":"active"`)
		s.refused(to(moved), `the group consumed "moved/"`)
		s.refused(with(), "--effects")

		define("b/at/", "../in/", `"state":"active","effects":["../sum/"]`)
		s.append("x/{1}", "below the group's journals")
		s.transact(client.NewTxn().Append("out/{1}", nil))
		withJournal := s.backup("")
		for effects, want := range map[string]string{
			"led":       "the effects contain a journal",
			"ledger/x/": "the effects contain a journal",
			"out/":      `the effects contain a journal, or a key of a group: "out/{1}"`,
			"b/sum/x":   `overlap those of "b/at/"`,
			"b/s":       `overlap those of "b/at/"`,
			"b/in/":     `a journal or a position of "b/at/"`,
			"b/at/":     `a journal or a position of "b/at/"`,
		} {
			s.refused(with("sum/", effects), want)
		}
		s.transact(client.NewTxn(client.Managed()).Delete("out/{1}"))
		s.refused(rollback.Request{Positions: "at/", Source: withJournal, Effects: []string{"out/"}}, `"out/{1}"`)

		s.put("sum/{7}", "1")
		s.refused(with("smu/"), `no key has the prefix "smu/"`)
		s.rollBack(with("sum/"), rollback.Count{})
		s.settle(values{})
	})
}
