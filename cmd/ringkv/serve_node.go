//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"

	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/txn/service"
)

// Limits and defaults of a node. Other files use these constants, because only this file may import packages that do not compile for
// Windows.
const (
	maxNameBytes       = cluster.MaxNameBytes
	maxPartitions      = cluster.MaxPartitions
	maxReplicas        = cluster.MaxReplicas
	defaultIdleTimeout = server.DefaultIdleTimeout
)

// checkPlatform returns an error if this system cannot run nodes.
func checkPlatform() error { return nil }

// hasLeft reports whether err means that the node has left its cluster.
func hasLeft(err error) bool { return errors.Is(err, cluster.ErrLeft) }

// hasDiverged reports whether err means that the node's data conflicts with that of the other nodes.
func hasDiverged(err error) bool { return errors.Is(err, cluster.ErrConflictingLog) }

// clusterNode is a cluster node with its transaction service and its HTTP server.
type clusterNode struct {
	node    *cluster.Node
	txns    *service.Service
	server  *server.Server
	https   *httpsFiles
	secrets *nodeSecrets
	served  chan error // receives the result of Serve
}

func checkExpect(expect int, join []string, own string) error {
	return cluster.CheckExpect(expect, join, own)
}

// startNode starts the cluster node and the HTTP server. It opens the listener first, so that it fails before it
// writes any data if the port is in use.
func startNode(ctx context.Context, cfg serveConfig, log *slog.Logger) (node, error) {
	if err := awaitOwnNames(ctx, &cfg, log); err != nil {
		return nil, err
	}
	ln, err := net.Listen("tcp", cfg.HTTP)
	if err != nil {
		return nil, fmt.Errorf("listen for clients (--http): %w", err)
	}
	hooks := &service.Hooks{}
	clusterConfig := cluster.Config{
		Name: cfg.Name, DataDir: cfg.DataDir,
		HTTP: ln.Addr().String(), Peer: cfg.Peer, Gossip: cfg.Gossip, Advertise: cfg.Advertise, Join: cfg.Join, Expect: cfg.Expect,
		Partitions: cfg.Partitions, Replicas: cfg.Replicas, Zone: cfg.Zone, Weight: uint32(cfg.Weight), ForceReplace: cfg.ForceReplace,
		DeadAfter: cfg.DeadAfter, MinFreeBytes: cfg.MinFreeBytes, RaftLogBytes: cfg.RaftLogBytes, CopyBytesPerSecond: cfg.CopyBytesPerSecond, ScrubInterval: cmp.Or(cfg.ScrubInterval, -1),
		MemoryBytes: cfg.MemoryBytes, OnStuck: hooks.OnStuck, OnTxn: hooks.OnTxn, Version: readVersion().Version,
		Logger: log,
	}
	if cfg.DefaultPartitions { // the node has the same defaults, and warns of given values that its cluster does not have
		clusterConfig.Partitions = 0
	}
	if cfg.DefaultReplicas {
		clusterConfig.Replicas = 0
	}
	serverConfig := server.Config{
		MaxValueBytes: int64(cfg.MaxValueBytes), IdleTimeout: cfg.IdleTimeout,
		AllowedOrigins: cfg.AllowOrigin,
		Logger:         log, LogDropped: cfg.LogDropped,
	}
	secrets, err := secureNode(cfg, &clusterConfig, &serverConfig)
	if err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	https, err := startHTTPS(cfg, &serverConfig, log)
	if err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	clusterConfig.CertificateExpiry = serverConfig.CertificateExpiry
	n, err := cluster.Start(clusterConfig)
	if err != nil {
		https.close()
		return nil, errors.Join(err, ln.Close())
	}
	txns := service.ForNode(n, hooks, log)
	s, err := server.New(serverConfig, server.ForNode(n),
		server.WithTransactor(txns), server.WithWatches(server.WatchesOf(n)), server.WithTokens(server.TokensOf(n)),
		server.WithMonitor(server.MonitorOf(n)), server.WithBackups(server.BackupsOf(n)),
		server.WithDiagnostics(cfg.diagnostics()))
	if err != nil {
		https.close()
		txns.Close()
		return nil, errors.Join(err, ln.Close(), n.Close())
	}
	secrets.follow(n)
	c := &clusterNode{node: n, txns: txns, server: s, https: https, secrets: secrets, served: make(chan error, 1)}
	go func() { c.served <- s.Serve(ln) }() // joined by Stop
	return c, nil
}

// Done implements node.
func (c *clusterNode) Done() <-chan struct{} { return c.node.Done() }

// Err implements node.
func (c *clusterNode) Err() error { return c.node.Err() }

// Stop implements node. It stops the HTTP server first, then the transactions, and then the cluster node.
func (c *clusterNode) Stop(ctx context.Context) error {
	err := errors.Join(c.server.Shutdown(ctx), <-c.served)
	c.https.close()
	c.secrets.close()
	c.txns.Close()
	return errors.Join(err, c.node.Close())
}
