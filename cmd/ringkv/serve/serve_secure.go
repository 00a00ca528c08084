//go:build unix

package serve

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/internal/secret"
)

// secureNode configures what follows from the cluster's secret: encrypted gossip, TLS with certificates on both sides between nodes,
// and HTTPS with credentials for clients. Without credentials, it limits the host names that requests may be for.
// It returns nil without a secret.
func secureNode(cfg Config, c *cluster.Config, s *server.Config) (*secret.Keys, error) {
	s.Local, s.AllowedHosts = true, cfg.hostNames()
	if cfg.SecretFile == "" {
		c.Security = func() string { return SecurityOff }
		return nil, nil //nolint:nilnil // no secret is no error
	}
	secrets, err := secret.Read(cfg.SecretFile)
	if err != nil {
		return nil, err
	}
	keys := secret.NewKeys(secrets, cfg.certificateNames(), time.Now)
	c.Security = func() string {
		return cmp.Or(cfg.Transition, SecurityOn) + " " + strings.Join(secret.IDs(keys.Secrets()), " ")
	}
	c.PeerTLS, c.GossipKeys = keys.Peers, gossipKeys(secrets)
	s.TLS, s.Authenticate, s.ShouldEnd = keys.HTTPS(), keys.IsOperator, keys.ShouldEnd
	if cfg.Transition == "" {
		return keys, nil
	}
	c.AcceptPlain, c.SendPlain, s.AcceptPlain = true, cfg.Transition == TransitionAccept, true
	s.AllowedHosts = append([]string{secret.ServerName}, append(cfg.TLSNames, s.AllowedHosts...)...)
	c.Logger.Warn("connections without TLS are accepted, and need no token, until this node runs without --transition",
		"transition", cfg.Transition)
	return keys, nil
}

func gossipKeys(secrets []secret.Secret) [][]byte {
	keys := make([][]byte, len(secrets))
	for i, s := range secrets {
		keys[i] = s.GossipKey()
	}
	return keys
}

// followSecrets lets a running node take over changes of its secret file, until ctx ends.
func followSecrets(ctx context.Context, keys *secret.Keys, path string, n *cluster.Node, log *slog.Logger) {
	keys.Watch(ctx, path, log, func(secrets []secret.Secret) {
		if err := n.RenewSecrets(gossipKeys(secrets)); err != nil {
			log.Error("gossip has not fully taken over the changed secret file: restart this node", "error", err)
		}
	})
}

// hostNames returns the names that requests may be for, besides localhost and IP addresses.
func (c *Config) hostNames() []string {
	names := slices.Clone(c.AllowHost)
	for _, own := range c.ownNames() {
		names = append(names, own.host)
	}
	return names
}

// certificateNames returns the names and addresses under which clients may reach this node.
func (c *Config) certificateNames() []string {
	names := append([]string{"localhost", "127.0.0.1", "::1", hostname(), c.Advertise}, c.TLSNames...)
	for _, addr := range []string{c.HTTP, c.Redis} {
		if host, _, err := net.SplitHostPort(addr); err == nil && !isUnspecified(host) {
			names = append(names, host)
		}
	}
	return names
}
