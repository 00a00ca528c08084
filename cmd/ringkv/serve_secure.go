//go:build unix

package main

import (
	"cmp"
	"context"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/internal/secret"
)

// nodeSecrets follows the secret file of a running node.
type nodeSecrets struct {
	path    string
	keys    *secret.Keys // nil without a secret
	log     *slog.Logger
	cancel  context.CancelFunc
	running sync.WaitGroup
}

// secureNode configures what follows from the cluster's secret: encrypted gossip, TLS with certificates on both sides between nodes,
// and HTTPS with credentials for clients. Without credentials, it limits the host names that requests may be for.
func secureNode(cfg serveConfig, c *cluster.Config, s *server.Config) (*nodeSecrets, error) {
	n := &nodeSecrets{path: cfg.SecretFile, log: c.Logger, cancel: func() {}}
	s.Local, s.AllowedHosts = isLocal(cfg.HTTP) || len(cfg.AllowHost) > 0, cfg.hostNames()
	if cfg.SecretFile == "" {
		c.Security = func() string { return securityOff }
		return n, nil
	}
	secrets, err := secret.Read(cfg.SecretFile)
	if err != nil {
		return nil, err
	}
	n.keys = secret.NewKeys(secrets, cfg.certificateNames(), time.Now)
	c.Security = func() string {
		return cmp.Or(cfg.Transition, securityOn) + " " + strings.Join(secret.IDs(n.keys.Secrets()), " ")
	}
	c.PeerTLS, c.GossipKeys = n.keys.Peers, gossipKeys(secrets)
	s.TLS, s.Authenticate, s.ShouldEnd = n.keys.HTTPS(), n.keys.IsOperator, n.keys.ShouldEnd
	if cfg.Transition == "" {
		s.Local = false // a credential protects from host names that a web page points to this address
		return n, nil
	}
	c.AcceptPlain, c.SendPlain, s.AcceptPlain = true, cfg.Transition == transitionAccept, true
	s.AllowedHosts = append([]string{secret.ServerName}, append(cfg.TLSNames, s.AllowedHosts...)...)
	c.Logger.Warn("connections without TLS are accepted, and need no token, until this node runs without --transition",
		"transition", cfg.Transition)
	return n, nil
}

func gossipKeys(secrets []secret.Secret) [][]byte {
	keys := make([][]byte, len(secrets))
	for i, s := range secrets {
		keys[i] = s.GossipKey()
	}
	return keys
}

// follow lets a running node take over changes of its secret file, until close.
func (s *nodeSecrets) follow(n *cluster.Node) {
	if s.keys == nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	s.cancel = cancel
	s.running.Go(func() {
		s.keys.Watch(ctx, s.path, s.log, func(secrets []secret.Secret) {
			if err := n.RenewSecrets(gossipKeys(secrets)); err != nil {
				s.log.Error("gossip has not fully taken over the changed secret file: restart this node", "error", err)
			}
		})
	})
}

func (s *nodeSecrets) close() {
	s.cancel()
	s.running.Wait()
}

// hostNames returns the names that requests may be for, besides localhost and IP addresses.
func (c *serveConfig) hostNames() []string {
	names := slices.Clone(c.AllowHost)
	for _, own := range c.ownNames() {
		names = append(names, own.host)
	}
	return names
}

// certificateNames returns the names and addresses under which clients may reach this node.
func (c *serveConfig) certificateNames() []string {
	names := append([]string{"localhost", "127.0.0.1", "::1", hostname(), c.Advertise}, c.TLSNames...)
	if host, _, err := net.SplitHostPort(c.HTTP); err == nil && !isUnspecified(host) {
		names = append(names, host)
	}
	return names
}
