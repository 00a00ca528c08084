package transport

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// The handshake of every stream and every plain HTTP request carry two feature levels: the highest one that the sender's build
// understands, and the cluster level that the sender knows. A missing header counts as level 0.
//
// A node has no stream to or from a build below feature.Oldest, even before it knows its cluster level.
//
// A node refuses peers that do not understand its cluster level. It adopts a higher cluster level before it reads anything more from
// a stream, and then announces it on its own streams before it uses it. So a command of a level never reaches a node that has not
// adopted it.
const (
	headerLevel        = "Ringkv-Level"
	headerClusterLevel = "Ringkv-Cluster-Level"
)

var errLevelRaised = errors.New("the cluster's feature level has risen, reconnecting")

// levels holds the known feature levels.
type levels struct {
	announced atomic.Uint32 // the cluster level that peers are told
	cluster   atomic.Uint32 // the same, after all streams have it
	peers     sync.Map      // ring.NodeID to feature.Level, of the node's build at the latest handshake
}

// Level returns the highest feature level that a node's build understands, as of the latest stream in either direction. It
// is feature.Oldest for a node that has not connected yet, because no older build gets a stream.
func (t *Transport) Level(id ring.NodeID) feature.Level {
	level, _ := t.levels.peers.Load(id)
	l, _ := level.(feature.Level)
	return max(l, feature.Oldest)
}

// ClusterLevel returns the feature level set by SetClusterLevel.
func (t *Transport) ClusterLevel() feature.Level { return feature.Level(t.levels.cluster.Load()) }

func (t *Transport) announcedLevel() feature.Level { return feature.Level(t.levels.announced.Load()) }

// SetClusterLevel must be called after this node has adopted a feature level. It announces the level on all streams. Nodes that do
// not understand the level lose their streams to this node.
func (t *Transport) SetClusterLevel(level feature.Level) {
	if feature.Level(t.levels.announced.Swap(uint32(level))) == level {
		return
	}
	for _, p := range *t.peers.Load() {
		p.announceLevel()
	}
	t.endInboundBelow(level)
	t.levels.cluster.Store(uint32(level)) // last: whoever reads it may send what needs the level
}

func (t *Transport) endInboundBelow(level feature.Level) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for id, in := range t.inbound {
		if t.Level(id) < level {
			in.cancel(errLevelRaised)
		}
	}
}

// setLevels sets the headers with this build's level and the cluster level.
func (t *Transport) setLevels(h http.Header, cluster feature.Level) {
	h.Set(headerLevel, formatLevel(feature.Newest))
	h.Set(headerClusterLevel, formatLevel(cluster))
}

// checkLevels decides whether to accept a request by its feature levels. An empty reason means yes. It adopts a higher cluster
// level if the sender is a member of this node's cluster.
func (t *Transport) checkLevels(h http.Header, member bool) (status int, reason string) {
	understood, current := parseLevel(h, headerLevel), t.announcedLevel()
	if understood < current {
		return http.StatusUpgradeRequired, fmt.Sprintf(
			"this cluster is at feature level %d, and your build understands only %d: start a newer build of ringkv", current, understood)
	}
	level := parseLevel(h, headerClusterLevel)
	if !member || level <= current {
		return 0, ""
	}
	if err := t.cfg.Adopt(level); err != nil {
		return http.StatusServiceUnavailable, fmt.Sprintf("adopt feature level %d: %v", level, err)
	}
	return 0, ""
}

// setClusterHeaders sets the headers of a refusal: cluster ID and feature levels.
func (t *Transport) setClusterHeaders(h http.Header) {
	t.setLevels(h, t.announcedLevel())
	h.Set(headerCluster, t.cfg.Identity().Cluster)
}

// checkRefusal reports a cluster level that this build does not understand to Adopt, if a peer refused this node for it. It
// ignores refusals by nodes of other clusters: such a node may now have the former address of a member.
func (t *Transport) checkRefusal(resp *http.Response) {
	if own := t.cfg.Identity().Cluster; own != "" && resp.Header.Get(headerCluster) != own {
		return
	}
	level := parseLevel(resp.Header, headerClusterLevel)
	if resp.StatusCode == http.StatusUpgradeRequired && level > feature.Newest {
		_ = t.cfg.Adopt(level) // Adopt stops the node with its error
	}
}

// AskClusterLevel returns the feature level that the member of a cluster at addr has adopted. It needs no stream.
//
// The request claims to understand only level 0. Every release refuses that at a higher level, and names its level in the refusal. At
// level 0 it answers that the path does not exist. A level that this build does not understand is an error, and goes to Config.Adopt.
func (t *Transport) AskClusterLevel(ctx context.Context, addr, cluster string) (feature.Level, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+addr+"/", nil)
	if err != nil {
		return 0, fmt.Errorf("ask for the feature level: %w", err)
	}
	req.Header.Set(headerLevel, formatLevel(0))
	resp, err := t.client.Transport.(levelRoundTripper).Transport.RoundTrip(req)
	if err != nil {
		return 0, fmt.Errorf("ask %s for the feature level: %w", addr, err)
	}
	defer resp.Body.Close()
	level := parseLevel(resp.Header, headerClusterLevel)
	switch {
	case resp.StatusCode == http.StatusNotFound:
		return 0, nil
	case resp.StatusCode != http.StatusUpgradeRequired || resp.Header.Get(headerCluster) != cluster:
	case level <= feature.Newest:
		return level, nil
	default:
		t.checkRefusal(resp)
	}
	return 0, fmt.Errorf("ask %s for the feature level: %s, level %d", addr, resp.Status, level)
}

func formatLevel(l feature.Level) string { return strconv.FormatUint(uint64(l), 10) }

// parseLevel returns the level in a header, 0 if there is none.
func parseLevel(h http.Header, name string) feature.Level {
	n, err := strconv.ParseUint(h.Get(name), 10, 32)
	if err != nil {
		return 0
	}
	return feature.Level(n)
}

// levelRoundTripper adds feature levels and cluster ID to every plain HTTP request.
type levelRoundTripper struct {
	*http.Transport
	t *Transport
}

func (l levelRoundTripper) RoundTrip(r *http.Request) (*http.Response, error) {
	r = r.Clone(r.Context())
	l.t.setLevels(r.Header, l.t.announcedLevel())
	r.Header.Set(headerCluster, l.t.cfg.Identity().Cluster)
	resp, err := l.Transport.RoundTrip(r)
	if err == nil {
		l.t.checkRefusal(resp)
	}
	return resp, err
}
