package server

import (
	"context"
	"encoding/base64"
	"errors"
	"time"
	"unicode/utf8"

	"github.com/labstack/echo/v4"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/monitor"
)

// maxHotLocks is how many locks GET /v1/cluster/hot names. Each costs a read.
const maxHotLocks = 20

// getHot answers GET /v1/cluster/hot.
func (s *Server) getHot(c echo.Context) error {
	mayRead := func(key []byte) bool { return mayRead(c.Request(), key) == nil }
	return monitored(s, c, noParams, func(ctx context.Context, _ *query) (api.Hot, error) { return s.monitor.Hot(ctx, mayRead) })
}

func (m nodeMonitor) Hot(ctx context.Context, mayRead func(key []byte) bool) (api.Hot, error) {
	h, err := m.n.Hot(ctx)
	if err != nil {
		return api.Hot{}, nodeError(err)
	}
	out := api.Hot{
		Partitions: make([]api.PartitionLoad, len(h.Partitions)), Keys: []api.ContendedKey{},
		Transactions: make([]api.OpenTxn, len(h.Transactions)),
	}
	for i, p := range h.Partitions {
		out.Partitions[i] = api.PartitionLoad{ID: p.Partition, RequestsPerSecond: p.RequestsPerSecond, Keys: p.Keys, Bytes: p.Bytes}
	}
	for i := range h.Keys {
		if k := &h.Keys[i]; mayRead(k.Key) {
			out.Keys = append(out.Keys, contendedKey(k))
		}
	}
	for i := range h.Transactions {
		out.Transactions[i] = m.openTxn(&h.Transactions[i], mayRead)
	}
	out.Locks, err = m.heldLocks(ctx, h.Locks, mayRead)
	return out, err
}

func contendedKey(k *monitor.KeyLoad) api.ContendedKey {
	out := api.ContendedKey{
		RequestsPerSecond: k.RequestsPerSecond, ConflictsPerMinute: k.ConflictsPerMinute,
		WaitP99Ms: float64(k.WaitP99) / float64(time.Millisecond),
	}
	out.Key, out.KeyB64 = textOrBase64(k.Key)
	return out
}

func (m nodeMonitor) openTxn(t *monitor.OpenTxn, mayRead func(key []byte) bool) api.OpenTxn {
	out := api.OpenTxn{ID: idKeys(m.n).Format(t.ID, t.Primary), AgeMs: t.Millis}
	if len(t.WaitsFor) > 0 && mayRead(t.WaitsFor) {
		out.WaitsFor, out.WaitsForB64 = textOrBase64(t.WaitsFor)
	}
	if !t.Holder.IsZero() {
		out.BlockedBy = idKeys(m.n).Format(t.Holder, t.HolderPrimary)
	}
	return out
}

// heldLocks reads the locks that the caller may see.
func (m nodeMonitor) heldLocks(ctx context.Context, locks []monitor.HeldLock, mayRead func(key []byte) bool) ([]api.WaitedLock, error) {
	out := []api.WaitedLock{}
	for _, l := range locks {
		if len(out) == maxHotLocks {
			break
		}
		if !mayRead(l.Name) {
			continue
		}
		held, err := m.n.ReadLock(ctx, l.Name)
		if errors.Is(err, cluster.ErrNotFound) {
			continue // it was released meanwhile
		}
		if err != nil {
			return nil, nodeError(err)
		}
		lock := api.WaitedLock{Owner: held.Owner, TTLMs: held.TTL.Milliseconds(), Waiting: held.Waiters}
		lock.Name, lock.NameB64 = textOrBase64(l.Name)
		out = append(out, lock)
	}
	return out, nil
}

// textOrBase64 returns b as text if it is valid UTF-8, else as base64.
func textOrBase64(b []byte) (text, b64 string) {
	if utf8.Valid(b) {
		return string(b), ""
	}
	return "", base64.StdEncoding.EncodeToString(b)
}
