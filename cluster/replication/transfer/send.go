package transfer

import (
	"context"
	"encoding/base64"
	"errors"
	"fmt"
	"net/http"
	"time"

	"google.golang.org/protobuf/proto"

	"github.com/ringkv/ringkv/cluster/replication/replica"
	"github.com/ringkv/ringkv/cluster/replication/worker"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/ring"
)

// Send has the receiver of s.Message fetch a replica's state, in the background. It calls sent when that has ended.
func (t *Service) Send(s worker.OutgoingSnapshot, sent func(ok bool)) {
	to := replica.ID(s.Message.GetTo())
	t.cfg.Go(func() {
		t.sendJob.begin()
		snap := t.openSnapshot(s.Group, s.View)
		err := t.offer(s, to.Node(), snap)
		t.closeSnapshot(snap)
		t.sendJob.end(t.cfg.Context, to.Node(), err)
		if err != nil && t.cfg.Context.Err() == nil {
			t.logFailure(s.Group, to.Node(), err)
		}
		sent(err == nil)
	})
}

func (t *Service) logFailure(p ring.PartitionID, to ring.NodeID, err error) {
	if refused, ok := errors.AsType[*refusedError](err); ok && refused.status == http.StatusServiceUnavailable {
		t.cfg.Logger.Debug("replica snapshot has to wait", "partition", p, "to", to, "err", err)
		return
	}
	t.cfg.Logger.Warn("replica snapshot failed", "partition", p, "to", to, "err", err)
}

// offer asks the receiver to fetch snap, and repeats the request until the receiver says that it has the snapshot or refuses it.
func (t *Service) offer(s worker.OutgoingSnapshot, to ring.NodeID, snap *outgoingSnapshot) error {
	message, err := proto.Marshal(s.Message)
	if err != nil {
		return fmt.Errorf("encode message: %w", err)
	}
	header := base64.StdEncoding.EncodeToString(message)
	answered := time.Now()
	for {
		done, err := t.offerOnce(s.Group, to, snap, header)
		switch {
		case done:
			return nil
		case errors.As(err, new(*refusedError)):
			return err
		case err == nil:
			answered = time.Now()
		case t.stalled(min(time.Since(answered), snap.idle())):
			return err
		}
		if leader := t.cfg.LedElsewhere(s.Group); leader != 0 { // the receiver would ignore our message
			return fmt.Errorf("node %d leads partition %d now", leader, s.Group)
		}
		if err != nil && !routine.Sleep(t.cfg.Context, retryPause) {
			return context.Cause(t.cfg.Context)
		}
	}
}

// offerOnce reports whether the receiver has the snapshot. Without an error it is still fetching it.
func (t *Service) offerOnce(p ring.PartitionID, to ring.NodeID, snap *outgoingSnapshot, message string) (done bool, err error) {
	req, err := t.request(t.cfg.Context, http.MethodPut, to, p, "/"+snap.id)
	if err != nil {
		return false, err
	}
	req.Header.Set(messageHeader, message)
	setEntries(req.Header, snap.entries)
	resp, err := t.cfg.Client.Do(req)
	if err != nil {
		return false, err
	}
	defer resp.Body.Close()
	switch resp.StatusCode {
	case http.StatusNoContent:
		return true, nil
	case http.StatusAccepted:
		return false, nil
	}
	return false, refused(resp)
}
