package localcluster

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/internal/routine"
)

// Probe requests path from the node at addr. It fails unless the status is 200. With a tlsConfig, it uses HTTPS.
func Probe(ctx context.Context, tlsConfig *tls.Config, addr, path string) error {
	scheme := "http://"
	if tlsConfig != nil {
		scheme = "https://"
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, scheme+addr+path, nil)
	if err != nil {
		return err
	}
	transport := &http.Transport{DisableKeepAlives: true, TLSClientConfig: tlsConfig}
	resp, err := transport.RoundTrip(req)
	if err != nil {
		if errors.As(err, new(*tls.CertificateVerificationError)) || errors.As(err, new(tls.RecordHeaderError)) {
			return fmt.Errorf("%s: %w", addr, err)
		}
		return fmt.Errorf("%w\nNo node responds at %s. Check that it is running and that this is its --http address", err, addr)
	}
	defer func() { _ = resp.Body.Close() }()
	if resp.StatusCode != http.StatusOK {
		return fmt.Errorf("%s at %s: %s%s", path, addr, resp.Status, reason(resp.Body))
	}
	if !isNode(resp) {
		return fmt.Errorf("%s is not a ringkv HTTP address: another program responds there. Use the --http address of a node", addr)
	}
	return nil
}

// isNode reports whether a node has sent resp, a 200 to a probe. A node that is no member yet names no cluster, so its body must tell.
func isNode(resp *http.Response) bool {
	if resp.Header.Get(api.HeaderCluster) != "" {
		return true
	}
	var body struct{ Status string }
	err := json.NewDecoder(io.LimitReader(resp.Body, 4<<10)).Decode(&body)
	return err == nil && (body.Status == "alive" || body.Status == "ready")
}

// reason returns ": " and why a node refused a request: the detail of a problem document, or a text of net/http. It is "" without one.
func reason(body io.Reader) string {
	text, _ := io.ReadAll(io.LimitReader(body, 4<<10)) // only for the error text
	var p api.Problem
	if json.Unmarshal(text, &p) == nil {
		text = []byte(p.Detail)
	}
	if text = bytes.TrimSpace(text); len(text) == 0 {
		return ""
	}
	return ": " + string(text)
}

// AwaitPlacement waits until the nodes of cfg share all replicas and leaders of their cluster evenly.
func AwaitPlacement(ctx context.Context, cfg client.Config) error {
	cfg.Direct = true
	c, err := client.New(cfg)
	if err != nil {
		return err
	}
	defer func() { _ = c.Close() }()
	for {
		cluster, err := c.Cluster(ctx)
		if err == nil && isBalanced(&cluster, len(cfg.Nodes)) {
			return nil
		}
		if !routine.Sleep(ctx, probePause) {
			return fmt.Errorf("the nodes do not share all partitions evenly: %+v, %w", cluster.Nodes, context.Cause(ctx))
		}
	}
}

func isBalanced(c *api.Cluster, nodes int) bool {
	leaders, replicas := 0, c.Partitions*min(c.Replication, nodes)
	for _, n := range c.Nodes {
		if n.Replicas < replicas/nodes || n.Replicas > (replicas+nodes-1)/nodes || n.Leaders < c.Partitions/nodes {
			return false
		}
		leaders += n.Leaders
	}
	return len(c.Nodes) == nodes && leaders == c.Partitions
}
