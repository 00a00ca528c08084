package client_test

import (
	"context"
	"errors"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/internal/test/testnet"
)

// step calls one exported method of a client whose first node is frozen and whose second node works. The key k exists.
type step struct {
	call func(ctx context.Context, c *client.Client) error
	// unsafe says that the method's request must not be sent twice: a node that freezes with it leaves its outcome unknown.
	unsafe bool
}

// steps contains every method of a Client except Close. TestEveryMethodIsAStep checks this.
var steps = map[string]step{
	"Get":    {call: func(ctx context.Context, c *client.Client) error { _, err := c.Get(ctx, "k"); return err }},
	"Exists": {call: func(ctx context.Context, c *client.Client) error { _, err := c.Exists(ctx, "k"); return err }},
	"WithPrefix": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.WithPrefix("p/").Exists(ctx, "k")
		return err
	}},
	"PutEphemeral": {call: func(ctx context.Context, c *client.Client) error {
		e, err := c.PutEphemeral(ctx, "new", nil, time.Hour)
		if err != nil {
			return err
		}
		return e.Close(ctx)
	}},
	"Put": {unsafe: true, call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Put(ctx, "new", nil)
		return err
	}},
	"GetMany": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.GetMany(ctx, []string{"k", "k"})
		return err
	}},
	"PutMany": {unsafe: true, call: func(ctx context.Context, c *client.Client) error {
		_, err := c.PutMany(ctx, []client.KeyValue{{Key: "new"}, {Key: "new"}})
		return err
	}},
	"Delete": {unsafe: true, call: func(ctx context.Context, c *client.Client) error { return c.Delete(ctx, "k") }},
	"PutJSON": {unsafe: true, call: func(ctx context.Context, c *client.Client) error {
		_, err := c.PutJSON(ctx, "new", 1)
		return err
	}},
	"Patch": {unsafe: true, call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Patch(ctx, "absent", struct{}{})
		return expect(err, api.ErrNotFound)
	}},
	"Entries": {call: func(ctx context.Context, c *client.Client) error {
		_, err := read(c.Entries(ctx, "log/{1}", client.JournalPosition{}), 0)
		return err
	}},
	"Follow": {call: func(ctx context.Context, c *client.Client) error {
		_, err := read(c.Follow(ctx, "log/{1}", client.JournalPosition{Number: 1}), 0)
		return expect(err, client.ErrJournalChanged) // the journal is absent
	}},
	"Consume": {unsafe: true, call: func(ctx context.Context, c *client.Client) error {
		ctx, cancel := context.WithTimeout(ctx, time.Minute)
		defer cancel()
		return expect(c.Consume(ctx, pointsGroup, countEntry), context.DeadlineExceeded)
	}},
	"Journals": {call: func(ctx context.Context, c *client.Client) error {
		for _, err := range c.Journals(ctx, pointsGroup) {
			return err
		}
		return nil
	}},
	"JournalStatus": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.JournalStatus(ctx, pointsGroup, "{1}")
		return expect(err, api.ErrNotFound)
	}},
	"Resume": {call: func(ctx context.Context, c *client.Client) error {
		unknown := client.Group{Journals: "a/", Positions: "b/"}
		return expect(c.Resume(ctx, unknown, client.JournalStatus{Name: "{1}"}, client.JournalStart()), api.ErrNotFound)
	}},
	"CreateGroup": {call: func(ctx context.Context, c *client.Client) error {
		return c.CreateGroup(ctx, client.Group{Journals: "created/", Positions: "created-at/"})
	}},
	"Seek": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Seek(ctx, "log/{1}", "at", time.Now())
		return err
	}},
	"Trim": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Trim(ctx, "log/{1}", client.TrimOptions{Keep: 1, NoConsumers: true})
		return expect(err, api.ErrNotFound)
	}},
	"DeleteJournal": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.DeleteJournal(ctx, "log/{1}", client.DeleteJournalOptions{NoConsumers: true})
		return err
	}},
	"Workers": {call: func(ctx context.Context, c *client.Client) error { _, err := c.Workers(ctx, pointsGroup); return err }},
	"Touch":   {call: func(ctx context.Context, c *client.Client) error { _, err := c.Touch(ctx, "k", time.Hour); return err }},
	"Update": {call: func(ctx context.Context, c *client.Client) error {
		return c.Update(ctx, "k", func([]byte) ([]byte, error) { return []byte("w"), nil })
	}},
	"List": {call: func(ctx context.Context, c *client.Client) error {
		for _, err := range c.List(ctx, client.ListOptions{}) {
			return err
		}
		return errors.New("nothing listed")
	}},
	"CreateIndex": {call: func(ctx context.Context, c *client.Client) error { return c.CreateIndex(ctx, bySeller) }},
	"DropIndex":   {call: func(ctx context.Context, c *client.Client) error { return c.DropIndex(ctx, bySeller.Name) }},
	"Indexes":     {call: func(ctx context.Context, c *client.Client) error { _, err := c.Indexes(ctx); return err }},
	"Query": {call: func(ctx context.Context, c *client.Client) error {
		_, err := keysOfQuery(c.Query(ctx, "none", client.QueryOptions{}))
		return expect(err, api.ErrIndexNotFound)
	}},
	"QueryPage": {call: func(ctx context.Context, c *client.Client) error {
		_, _, err := c.QueryPage(ctx, "none", client.QueryOptions{Timeout: time.Minute})
		return expect(err, api.ErrIndexNotFound)
	}},
	"Totals": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Totals(ctx, client.TotalsOptions{Prefix: "k"})
		return err
	}},
	"Count":        {call: func(ctx context.Context, c *client.Client) error { _, err := c.Count(ctx, "k"); return err }},
	"DeletePrefix": {call: func(ctx context.Context, c *client.Client) error { _, err := c.DeletePrefix(ctx, "k"); return err }},
	"UpdateAll": {call: func(ctx context.Context, c *client.Client) error {
		return errorOf(c.UpdateAll(ctx, raiseOptions, raise))
	}},
	"Claim": {call: func(ctx context.Context, c *client.Client) error {
		for _, err := range c.Claim(ctx, "none", client.ClaimOptions{}) {
			return expect(err, api.ErrIndexNotFound)
		}
		return errors.New("no error")
	}},
	"ListDeletable": {call: func(ctx context.Context, c *client.Client) error {
		for _, err := range c.ListDeletable(ctx, "k") {
			return err
		}
		return errors.New("nothing listed")
	}},
	"ReadJournalBatch": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.ReadJournalBatch(ctx, []string{"log/{1}"})
		return err
	}},
	"DeleteItems": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.DeleteItems(ctx, itemsOf(client.Item{Key: "k", Version: 1}), nil)
		return err
	}},
	"Import": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Import(ctx, numbered(9), client.ImportOptions{})
		return err
	}},
	"Export": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Export(ctx, io.Discard, client.ExportOptions{})
		return err
	}},
	"Transact": {unsafe: true, call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Transact(ctx, client.NewTxn().Put("k", nil))
		return err
	}},
	"Transact exactly once": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Transact(ctx, client.NewTxn(client.ExactlyOnce()).Put("k", nil))
		return err
	}},
	"Transact reading": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Transact(ctx, client.NewTxn().Get("k"))
		return err
	}},
	"Txn": {call: func(ctx context.Context, c *client.Client) error {
		return c.Txn(ctx, func(tx *client.Tx) error {
			_, err := tx.Get(ctx, "k")
			tx.Put("k", nil)
			return err
		})
	}},
	"TxnStatus": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.TxnStatus(ctx, "none")
		return expect(err, api.ErrTxnNotFound)
	}},
	"Lock":    {call: func(ctx context.Context, c *client.Client) error { return unlock(ctx)(c.Lock(ctx, "free")) }},
	"TryLock": {call: func(ctx context.Context, c *client.Client) error { return unlock(ctx)(c.TryLock(ctx, "free")) }},
	"LockState": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.LockState(ctx, "free")
		return expect(err, api.ErrLockNotFound)
	}},
	"Watch": {call: func(ctx context.Context, c *client.Client) error {
		w, err := c.Watch(ctx, "")
		if err == nil {
			w.Close()
		}
		return err
	}},
	"Mirror": {call: func(ctx context.Context, c *client.Client) error {
		m, err := c.Mirror(ctx, "")
		if err == nil {
			m.Close()
		}
		return err
	}},
	"Cluster": {call: func(ctx context.Context, c *client.Client) error { _, err := c.Cluster(ctx); return err }},
	"Ring":    {call: func(ctx context.Context, c *client.Client) error { _, err := c.Ring(ctx); return err }},
	"Locate":  {call: func(ctx context.Context, c *client.Client) error { _, err := c.Locate(ctx, "k"); return err }},
	"Moves": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Moves(ctx)
		return expect(err, api.ErrNoRoute) // a clienttest.Node does not have it, but it answers
	}},
	"Backup": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Backup(ctx, "")
		return expect(err, api.ErrNoRoute)
	}},
	"Restore": {unsafe: true, call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Restore(ctx, strings.NewReader("x"))
		return expect(err, api.ErrNoRoute)
	}},
	"RestoreWith": {unsafe: true, call: func(ctx context.Context, c *client.Client) error {
		_, err := c.RestoreWith(ctx, strings.NewReader("x"), client.RestoreOptions{KeepTTL: true})
		return expect(err, api.ErrNoRoute)
	}},
	"ImportBackup": {unsafe: true, call: func(ctx context.Context, c *client.Client) error {
		_, err := c.ImportBackup(ctx, strings.NewReader("x"), "a/", "b/")
		return expect(err, api.ErrNoRoute)
	}},
	"ImportBackupWith": {unsafe: true, call: func(ctx context.Context, c *client.Client) error {
		_, err := c.ImportBackupWith(ctx, strings.NewReader("x"), client.ImportBackupOptions{Prefix: "a/", IgnoreGroups: true})
		return expect(err, api.ErrNoRoute)
	}},
	"LoadStandby": {unsafe: true, call: func(ctx context.Context, c *client.Client) error {
		_, err := c.LoadStandby(ctx, api.StandbyStep{}, strings.NewReader("x"))
		return expect(err, api.ErrNoRoute)
	}},
	"PromoteStandby": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.PromoteStandby(ctx, "a", api.Promotion{})
		return expect(err, api.ErrNoRoute)
	}},
	"Standby": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Standby(ctx)
		return expect(err, api.ErrNoRoute)
	}},
	"StandbyProgress": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.StandbyProgress(ctx)
		return expect(err, api.ErrNoRoute)
	}},
	"ReportStandby": {call: func(ctx context.Context, c *client.Client) error {
		return expect(c.ReportStandby(ctx, time.Minute, ""), api.ErrNoRoute)
	}},
	"Suspend": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Suspend(ctx)
		return expect(err, api.ErrNoRoute)
	}},
	"Switchover": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Switchover(ctx)
		return expect(err, api.ErrNoRoute)
	}},
	"BeginSwitchover": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.BeginSwitchover(ctx)
		return expect(err, api.ErrNoRoute)
	}},
	"CancelSwitchover": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.CancelSwitchover(ctx)
		return expect(err, api.ErrNoRoute)
	}},
	"RecordSuccessor": {call: func(ctx context.Context, c *client.Client) error {
		return expect(c.RecordSuccessor(ctx, api.Switchover{}), api.ErrNoRoute)
	}},
	"ForceEndSuspension": {call: func(ctx context.Context, c *client.Client) error {
		return expect(c.ForceEndSuspension(ctx), api.ErrNoRoute)
	}},
	"EndSuspension": {call: func(ctx context.Context, c *client.Client) error { return expect(c.EndSuspension(ctx), api.ErrNoRoute) }},
	"GiveUpStandby": {call: func(ctx context.Context, c *client.Client) error {
		return expect(c.GiveUpStandby(ctx, "c0ffee"), api.ErrNoRoute)
	}},
	"GiveUpRestore": {call: func(ctx context.Context, c *client.Client) error { return expect(c.GiveUpRestore(ctx), api.ErrNoRoute) }},
	"DrainNode":     {call: tell((*client.Client).DrainNode)},
	"RefillNode":    {call: tell((*client.Client).RefillNode)},
	"RemoveNode":    {call: tell((*client.Client).RemoveNode)},
	"Health":        {call: func(ctx context.Context, c *client.Client) error { _, err := c.Health(ctx); return err }},
	"Stats":         {call: func(ctx context.Context, c *client.Client) error { _, err := c.Stats(ctx, 1); return err }},
	"Hot":           {call: func(ctx context.Context, c *client.Client) error { _, err := c.Hot(ctx); return err }},
	"Diagnostics":   {call: func(ctx context.Context, c *client.Client) error { _, err := c.Diagnostics(ctx); return err }},
	"Plan": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Plan(ctx, api.PlanRequest{Drain: []string{"n1"}})
		return expect(err, api.ErrLastNode)
	}},
	"Changes": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Changes(ctx, []byte{1})
		return expect(err, api.ErrNoRoute)
	}},
	"ReportArchive": {call: func(ctx context.Context, c *client.Client) error {
		return expect(c.ReportArchive(ctx, "a", 0, time.Minute), api.ErrNoRoute)
	}},
	"ReportArchiveProblem": {call: func(ctx context.Context, c *client.Client) error {
		return expect(c.ReportArchiveProblem(ctx, "a", 0, time.Minute, "full backups fail"), api.ErrNoRoute)
	}},
	"SendArchiveReport": {call: func(ctx context.Context, c *client.Client) error {
		return expect(c.SendArchiveReport(ctx, "a", api.ArchiveReport{MaxLagMs: 1, Target: "/mnt/a"}), api.ErrNoRoute)
	}},
	"ForgetArchive": {call: func(ctx context.Context, c *client.Client) error {
		return expect(c.ForgetArchive(ctx, "a"), api.ErrNoRoute)
	}},
	"Groups": {call: func(ctx context.Context, c *client.Client) error { _, err := c.Groups(ctx); return err }},
	"DeleteGroup": {call: func(ctx context.Context, c *client.Client) error {
		return expect(c.DeleteGroup(ctx, "b/"), api.ErrNotFound)
	}},
	"Losses": {call: func(ctx context.Context, c *client.Client) error { _, err := c.Losses(ctx); return err }},
	"GiveUpLoss": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.GiveUpLoss(ctx, "0-0")
		return expect(err, api.ErrGiveUpRefused)
	}},
	"SetReplicas": {call: func(ctx context.Context, c *client.Client) error {
		return expect(c.SetReplicas(ctx, 9), api.ErrReplicasRefused)
	}},
	"Regroup": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.Regroup(ctx)
		return expect(err, api.ErrRegroupRefused)
	}},
	"StartVacuum": {call: func(ctx context.Context, c *client.Client) error {
		_, err := c.StartVacuum(ctx, api.VacuumRequest{})
		return expect(err, api.ErrNoRoute)
	}},
	"Vacuums": {call: func(ctx context.Context, c *client.Client) error {
		return expect(errorOf(c.Vacuums(ctx)), api.ErrNoRoute)
	}},
	"CancelVacuums": {call: func(ctx context.Context, c *client.Client) error { return expect(c.CancelVacuums(ctx), api.ErrNoRoute) }},
	"HoldUpgrade":   {call: func(ctx context.Context, c *client.Client) error { return c.HoldUpgrade(ctx, true) }},
	"FinishUpgrade": {call: func(ctx context.Context, c *client.Client) error { return c.FinishUpgrade(ctx) }},
	"CreateToken": {unsafe: true, call: func(ctx context.Context, c *client.Client) error {
		_, err := c.CreateToken(ctx, api.TokenRequest{Name: "x", Admin: true})
		return err
	}},
	"Tokens":      {call: func(ctx context.Context, c *client.Client) error { _, err := c.Tokens(ctx); return err }},
	"OwnToken":    {call: func(ctx context.Context, c *client.Client) error { _, err := c.OwnToken(ctx); return err }},
	"LimitToken":  {call: func(ctx context.Context, c *client.Client) error { return c.LimitToken(ctx, "0000000000000001", 5) }},
	"RevokeToken": {call: func(ctx context.Context, c *client.Client) error { return c.RevokeToken(ctx, "0000000000000001") }},
}

// expect checks the result; nil means the error that a node responds with.
func expect(err, want error) error {
	if errors.Is(err, want) {
		return nil
	}
	return errors.Join(err, errors.New("not what the other node says"))
}

func tell(do func(*client.Client, context.Context, string) (api.Node, error)) func(context.Context, *client.Client) error {
	return func(ctx context.Context, c *client.Client) error {
		_, err := do(c, ctx, "1")
		return expect(err, api.ErrNoRoute)
	}
}

func unlock(ctx context.Context) func(l *client.Lock, err error) error {
	return func(l *client.Lock, err error) error {
		if err != nil {
			return err
		}
		return l.Unlock(ctx)
	}
}

func TestEveryMethodIsAStep(t *testing.T) {
	for m := range reflect.TypeFor[*client.Client]().Methods() {
		if _, ok := steps[m.Name]; !ok && m.Name != "Close" {
			t.Errorf("%s is not tried with a frozen node", m.Name)
		}
	}
}

// patientEnough has short timeouts for requests that are repeated anyway, and a long one for the others.
func patientEnough(nodes ...string) client.Config {
	return client.Config{
		Nodes: nodes, Direct: true, DialTimeout: 200 * time.Millisecond, ReadTimeout: 200 * time.Millisecond, WriteTimeout: 2 * time.Second,
	}
}

// silentAddr returns an address that accepts connections and never responds.
func silentAddr(t *testing.T) string {
	return testnet.Listen(t).Addr().String()
}

// TestNodeThatNeverAnswers shows that every method uses another node if the first one never responds, and that no outcome is
// unknown.
func TestNodeThatNeverAnswers(t *testing.T) {
	for name, step := range steps {
		testnet.Run(t, name, func(t *testing.T) {
			for _, direct := range []bool{true, false} {
				cfg := patientEnough(silentAddr(t), liveNode(t).Addr())
				cfg.Direct = direct
				if err := step.call(t.Context(), newClient(t, cfg)); err != nil {
					t.Errorf("direct %v: %v", direct, err)
				}
			}
		})
	}
}

// TestNodeThatFreezesMidway shows the same for a node that freezes when it receives the first request.
func TestNodeThatFreezesMidway(t *testing.T) {
	for name, step := range steps {
		testnet.Run(t, name, func(t *testing.T) {
			first := liveNode(t)
			first.Intercept(func(http.ResponseWriter, *http.Request) bool {
				first.Freeze()
				return false
			})
			c := newClient(t, patientEnough(first.Addr(), liveNode(t).Addr()))
			err := step.call(t.Context(), c)
			if step.unsafe && errors.Is(err, client.ErrUnknownOutcome) {
				err = step.call(t.Context(), c) // the next call knows better
			}
			if err != nil {
				t.Error(err)
			}
		})
	}
}

// TestDialEndsWithItsStream shows that no goroutine keeps dialing for a caller who has left. Virtual time fails a test that leaves one.
func TestDialEndsWithItsStream(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		c := newClient(t, client.Config{Nodes: []string{liveNode(t).Addr()}, Direct: true})
		if _, err := c.Get(t.Context(), "k"); err != nil { // or a health check would come before the dial
			t.Fatal(err)
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Microsecond) // less than a round trip
		defer cancel()
		if _, err := c.Watch(ctx, "k"); !errors.Is(err, context.DeadlineExceeded) {
			t.Error(err)
		}
	})
}

// liveNode returns a node of a cluster that contains the key k.
func liveNode(t *testing.T) *clienttest.Node {
	cluster := newCluster(t, 1)
	if _, err := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true}).Put(t.Context(), "k", []byte("v")); err != nil {
		t.Fatal(err)
	}
	return cluster.Nodes[0]
}

// TestWaitForALockIsNotGivenUp shows that a client does not take a node for frozen while its request waits for a lock, even
// with a short read timeout. Otherwise the request would lose its place in the queue.
func TestWaitForALockIsNotGivenUp(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 1)
		holder := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true})
		held, err := holder.Lock(t.Context(), "m")
		if err != nil {
			t.Fatal(err)
		}
		cluster.Nodes[0].Requests()
		got := make(chan error, 1)
		waiter := newClient(t, client.Config{Nodes: cluster.Addrs(), Direct: true, ReadTimeout: 10 * time.Millisecond})
		go func() {
			_, err := waiter.Lock(t.Context(), "m", client.LockTTL(time.Hour))
			got <- err
		}()
		select {
		case err := <-got:
			t.Fatalf("did not wait: %v", err)
		case <-time.After(300 * time.Millisecond): // many times the client's patience
		}
		if err := held.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := <-got; err != nil {
			t.Fatal(err)
		}
		asked := 0
		for _, r := range cluster.Nodes[0].Requests() {
			if strings.HasPrefix(r, http.MethodPost) {
				asked++
			}
		}
		if asked != 1 {
			t.Errorf("asked for the lock %d times", asked)
		}
	})
}

// TestLockWaitsAtAnotherNode shows that a client that waits for a lock continues at another node if its node freezes.
func TestLockWaitsAtAnotherNode(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 2)
		held, err := newClient(t, client.Config{Nodes: cluster.Addrs()[1:], Direct: true}).Lock(t.Context(), "m")
		if err != nil {
			t.Fatal(err)
		}
		arrived := [2]chan struct{}{make(chan struct{}, 9), make(chan struct{}, 9)}
		for i, n := range cluster.Nodes {
			n.Intercept(func(_ http.ResponseWriter, r *http.Request) bool {
				if r.Method == http.MethodPost {
					arrived[i] <- struct{}{}
				}
				return false
			})
		}
		got := make(chan error, 1)
		c := newClient(t, patientEnough(cluster.Addrs()...))
		go func() {
			_, err := c.Lock(t.Context(), "m", client.LockTTL(time.Hour))
			got <- err
		}()
		<-arrived[0]
		cluster.Nodes[0].Freeze()
		<-arrived[1]
		if err := held.Unlock(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := <-got; err != nil {
			t.Error(err)
		}
	})
}

// TestWatchGoesOnWhenItsNodeFreezes shows that no event is missing or repeated.
func TestWatchGoesOnWhenItsNodeFreezes(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 2)
		c := newClient(t, patientEnough(cluster.Addrs()...))
		w, err := c.Watch(t.Context(), "a")
		if err != nil {
			t.Fatal(err)
		}
		defer w.Close()
		writer := newClient(t, client.Config{Nodes: cluster.Addrs()[1:], Direct: true})
		mustPut(t, writer, "a1", "x")
		if got := nextEvent(t, w); !strings.HasPrefix(got, "put a1=x") {
			t.Error(got)
		}
		cluster.Nodes[0].Freeze()
		mustPut(t, writer, "a2", "x")
		if got := nextEvent(t, w); !strings.HasPrefix(got, "put a2=x") {
			t.Error(got)
		}
	})
}

// TestFrozenNodeIsLeftAlone shows that only the first call waits for a frozen node, and that the node is used again when it
// responds.
func TestFrozenNodeIsLeftAlone(t *testing.T) {
	testnet.Virtual(t, func(t *testing.T) {
		cluster := newCluster(t, 2)
		c := newClient(t, patientEnough(cluster.Addrs()...))
		cluster.Nodes[0].Freeze()
		for range 50 {
			if _, err := c.Get(t.Context(), "k"); !errors.Is(err, client.ErrNotFound) {
				t.Fatal(err)
			}
			time.Sleep(20 * time.Millisecond) // the time after which it was asked again at the cost of a call has to pass
		}
		cluster.Nodes[0].Thaw()
		cluster.Nodes[0].Requests()
		for deadline := time.Now().Add(20 * time.Second); len(cluster.Nodes[0].Requests()) == 0; {
			if time.Now().After(deadline) {
				t.Fatal("the node is not used again")
			}
			if _, err := c.Get(t.Context(), "k"); !errors.Is(err, client.ErrNotFound) {
				t.Fatal(err)
			}
			time.Sleep(5 * time.Millisecond)
		}
	})
}
