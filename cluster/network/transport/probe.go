package transport

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"

	"github.com/ringkv/ringkv/internal/feature"
)

// SelfPath is where the peer port of every release says which process it is.
const SelfPath = "/peer/v1/self"

// ErrNoNode is returned by Probe when no node listens at the address.
var ErrNoNode = errors.New("no node listens there")

// Probed is what a node of any release tells a Probe. A node at a feature level above 0 names its cluster, and any other one its UUID.
type Probed struct {
	Cluster string        // empty while the node is quarantined
	Level   feature.Level // of the cluster
	UUID    string
}

// Probe asks the node at a peer address for its feature level. It announces no level itself, because a node stops when a member announces
// one that it does not understand. It needs no Transport, and uses only the fields of cfg that say how to dial.
//
// After any other error than ErrNoNode a node may run there: it may be frozen, or have another secret.
func Probe(ctx context.Context, cfg Config, addr string) (Probed, error) {
	t := &Transport{cfg: cfg.withDefaults()}
	socket, err := t.cfg.Dial(ctx, "tcp", addr)
	if err != nil {
		return Probed{}, fmt.Errorf("%w: %w", ErrNoNode, err)
	}
	defer socket.Close()
	defer context.AfterFunc(ctx, func() { _ = socket.Close() })()
	found, err := t.probeOver(ctx, socket, addr)
	if err != nil {
		return Probed{}, cmp.Or(ctx.Err(), explainRefusal(err))
	}
	return found, nil
}

func (t *Transport) probeOver(ctx context.Context, socket net.Conn, addr string) (Probed, error) {
	conn, err := t.secure(ctx, socket)
	if err != nil {
		return Probed{}, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+SelfPath, nil)
	if err != nil {
		return Probed{}, err
	}
	req.Header.Set(headerLevel, formatLevel(0)) // as in AskClusterLevel
	if err := req.Write(conn); err != nil {
		return Probed{}, err
	}
	resp, err := http.ReadResponse(bufio.NewReader(conn), req)
	if err != nil {
		return Probed{}, err
	}
	defer resp.Body.Close()
	return readProbed(resp)
}

func readProbed(resp *http.Response) (Probed, error) {
	body, err := io.ReadAll(io.LimitReader(resp.Body, maxReason))
	if err != nil {
		return Probed{}, err
	}
	switch resp.StatusCode {
	case http.StatusUpgradeRequired:
		return Probed{Cluster: resp.Header.Get(headerCluster), Level: parseLevel(resp.Header, headerClusterLevel)}, nil
	case http.StatusOK:
		var self struct {
			UUID string `json:"uuid"`
		}
		if json.Unmarshal(body, &self) != nil {
			return Probed{}, ErrNoNode
		}
		return Probed{UUID: self.UUID}, nil
	case http.StatusNotFound:
		return Probed{}, ErrNoNode
	}
	return Probed{}, fmt.Errorf("%s: %s", resp.Status, bytes.TrimSpace(body))
}
