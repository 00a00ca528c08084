package keycmd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strconv"
	"strings"
	"sync"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/internal/keyformat"
	"github.com/ringkv/ringkv/ring"
)

const journalAdoptLong = `Mark the number KEY, or the numbers directly below PREFIX, as the counters of
journals, and remove their TTLs. Nodes protect a marked counter from ordinary
writes. Only journals of 0.9.0 and earlier lack the mark, and an append usually
adds it. The command also works before the upgrade of the nodes is finished.
Appends may go on meanwhile. After an error, run it again.

A number without its last entry may be a balance, so the command asks about each
one. Without a terminal it names and skips them, and exits with 2.

--undo removes a wrong mark, and asks too. It takes only a counter that was
adopted, that has no entries, and in which no consumer group has advanced.`

// adoptAttempts limits the writes of one counter. Each fails if an append has come between its read and itself.
const adoptAttempts = 100

// adoption is one run of journal adopt.
type adoption struct {
	*app
	c         *client.Client
	prefix    string
	undo, yes bool
	groups    []api.ConsumerGroup
	options   []client.TxnOption // of each write

	mu               sync.Mutex // guards the counts and the terminal
	changed, skipped int
}

func (a *app) journalAdoptCommand() *cobra.Command {
	r := &adoption{app: a}
	cmd := a.StreamCommand(&cobra.Command{
		Use:     "adopt KEY | --prefix PREFIX",
		Short:   "Mark the counters of old journals, so that nodes protect them",
		Long:    journalAdoptLong,
		Example: cli.Examples("ringkv journal adopt --prefix ledger/", "ringkv journal adopt 'acct/{7}' --undo"),
		RunE: func(cmd *cobra.Command, args []string) error {
			if err := checkKeyOrFolder(cmd, args, r.prefix); err != nil {
				return cli.UsageError(cmd, err)
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error { return r.run(ctx, c, args) })
		},
	})
	cmd.Flags().Var(singleFlag(&r.prefix, "PREFIX"), "prefix", "adopt all journals in this folder")
	cmd.Flags().BoolVar(&r.undo, "undo", false, "make the counter an ordinary number again")
	cmd.Flags().BoolVar(&r.yes, "yes", false, "answer all questions with yes")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	return cmd
}

func (r *adoption) run(ctx context.Context, c *client.Client, args []string) (err error) {
	r.c = c
	r.groups, err = c.Groups(ctx)
	if err == nil {
		r.options = []client.TxnOption{client.Managed()}
	} else if !errors.Is(err, client.ErrUpgradePending) { // until the upgrade, nodes protect no key, and refuse managed transactions
		return err
	}
	if r.prefix == "" {
		err = r.change(ctx, args[0])
	} else {
		err = r.walk(ctx)
	}
	if err != nil {
		return err
	}
	done := "adopted"
	if r.undo {
		done = "unmarked"
	}
	err = r.PrintResult(map[string]int{done: r.changed, "skipped": r.skipped}, "%s %s\n", done, cli.Counted(r.changed, "counter"))
	if err != nil || r.skipped == 0 || r.CanAsk() {
		return err
	}
	advice := "skipped %s, because there is no terminal to ask: run the command for each KEY with --yes"
	return &cli.CodedError{Code: cli.ExitUsage, Err: fmt.Errorf(advice, cli.Counted(r.skipped, "key"))}
}

// walk changes the keys directly below the prefix, and passes over those that do not qualify.
func (r *adoption) walk(ctx context.Context) error {
	calls, ctx := errgroup.WithContext(ctx)
	calls.SetLimit(journalsAtOnce)
	err := visitJournals(ctx, r.c, r.prefix, r.warn, func(key string) error {
		calls.Go(func() error {
			err := r.change(ctx, key)
			if errors.Is(err, client.ErrNotFound) || isUnfit(err) {
				return nil
			}
			return err
		})
		return nil
	})
	return cmp.Or(calls.Wait(), err)
}

func (r *adoption) warn(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.Warn(text)
}

// ask reports whether the answer is yes. Otherwise it counts a key as skipped.
func (r *adoption) ask(ctx context.Context, question string) (agreed bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.CanAsk() {
		agreed, err = r.Ask(ctx, question)
	} else {
		r.Warn("not asked: " + question)
	}
	if !agreed {
		r.skipped++
	}
	return agreed, err
}

// change marks or unmarks one key.
func (r *adoption) change(ctx context.Context, key string) error {
	plan, question := r.planMark, "%q lacks its last entry, so it may be a balance. Adopt it as a journal?"
	if r.undo {
		plan, question = r.planUndo, "%q has no entries. Make it an ordinary number?"
	}
	agreed := r.yes
	for range adoptAttempts {
		counter, hasLast, err := readCounter(ctx, r.c, key)
		if err != nil {
			return err
		}
		write, err := plan(ctx, counter)
		if write == nil {
			return err
		}
		if !agreed && (r.undo || !hasLast && !keyformat.IsCounter(counter.ContentType)) {
			agreed, err = r.ask(ctx, fmt.Sprintf(question, key))
			if !agreed {
				return err
			}
		}
		_, err = r.c.Transact(ctx, write.IfVersion(key, counter.Version))
		if err == nil {
			r.mu.Lock()
			r.changed++
			r.mu.Unlock()
		}
		if !errors.Is(err, client.ErrConditionFailed) {
			return err
		}
	}
	return conditionFailed{fmt.Errorf("%q is written too often: try again, or leave it to the first append after the upgrade", key)}
}

// planMark returns the write that marks a counter; nil if none is needed. Before the upgrade, even a marked one may have got a TTL.
func (r *adoption) planMark(_ context.Context, counter client.Item) (*client.Txn, error) {
	id, marked := keyformat.JournalOf(counter.ContentType)
	if marked && counter.TTL == 0 {
		return nil, nil
	}
	return client.NewTxn(r.options...).PutAs(counter.Key, id.CounterType(), counter.Value), nil
}

// planUndo returns the write that unmarks a counter; nil if none is needed. It also deletes the groups' positions, by which they would go
// on taking the number for a journal. Only a position before entry 1 can go without the risk that entries are handled twice.
func (r *adoption) planUndo(ctx context.Context, counter client.Item) (*client.Txn, error) {
	key := counter.Key
	id, marked := keyformat.JournalOf(counter.ContentType)
	if !marked {
		return nil, nil
	}
	if id != keyformat.AdoptedID {
		return nil, unfit(key, `was created by an append, so its mark is right: to end the journal, run "ringkv journal delete"`)
	}
	for _, err := range r.c.Entries(ctx, key, client.JournalPosition{}) {
		return nil, cmp.Or(err, unfit(key, "has entries, so it is a journal: if they were appended by mistake, delete them first"))
	}
	write := client.NewTxn(r.options...).Put(key, counter.Value)
	folder, name := path.Split(key)
	for _, g := range r.groups {
		if g.Journals != folder {
			continue
		}
		position, err := r.c.Get(ctx, g.Positions+name)
		if err != nil && !errors.Is(err, client.ErrNotFound) {
			return nil, err
		}
		if err == nil && !isBeforeFirstEntry(string(position.Value)) {
			return nil, unfit(key, fmt.Sprintf(`is a journal in which the group %q has advanced: run "ringkv journal delete", `+
				"and then put the number %s again", g.Positions, counter.Value))
		}
		write.IfVersion(g.Positions+name, position.Version).Delete(g.Positions + name).Delete(g.Positions + keyformat.GroupProblems + name)
	}
	return write, nil
}

// isBeforeFirstEntry also takes the positions of 0.9.0.
func isBeforeFirstEntry(position string) bool {
	return strings.HasPrefix(position, "0") || position == client.JournalStart().String()
}

// readCounter reads a key that could be the counter of a journal, and reports whether its last entry exists.
func readCounter(ctx context.Context, c *client.Client, key string) (counter client.Item, hasLast bool, err error) {
	counter, err = c.Get(ctx, key)
	if err != nil {
		return counter, false, err
	}
	last, _ := counter.Int()
	ofGroup := keyformat.IsProtected(counter.ContentType) && !keyformat.IsCounter(counter.ContentType)
	switch entry := client.EntryKey(key, last); {
	case !ring.HasTag([]byte(key)) || len(entry) > api.MaxKeyBytes:
		return counter, false, unfit(key, "cannot be a journal: its key needs a {tag}, and room for the numbers of entries")
	case last < 0 || string(counter.Value) != strconv.FormatInt(last, 10) || ofGroup:
		return counter, false, unfit(key, "cannot be a journal: its value is not the number of an entry")
	}
	entry, err := c.GetMany(ctx, []string{client.EntryKey(key, last)})
	return counter, err == nil && last > 0 && entry[0].Version != 0, err
}

// unfit returns the error for a key that the command must leave alone.
func unfit(key, why string) error {
	return &cli.CodedError{Code: cli.ExitUsage, Err: fmt.Errorf("%q %s", key, why)}
}

func isUnfit(err error) bool { return errors.As(err, new(*cli.CodedError)) }
