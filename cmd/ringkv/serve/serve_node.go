//go:build unix

package serve

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"time"

	"github.com/ringkv/ringkv/api/redis"
	"github.com/ringkv/ringkv/api/server"
	"github.com/ringkv/ringkv/cluster"
	"github.com/ringkv/ringkv/cluster/members/local"
	"github.com/ringkv/ringkv/cluster/members/membership"
	"github.com/ringkv/ringkv/cluster/members/migration"
	"github.com/ringkv/ringkv/cluster/replication/meta"
	"github.com/ringkv/ringkv/cmd/ringkv/cgroup"
	"github.com/ringkv/ringkv/cmd/ringkv/wholenode"
	"github.com/ringkv/ringkv/internal/routine"
	"github.com/ringkv/ringkv/storage/jobs"
)

// Limits and defaults of a node. Other files use these constants, because only this file may import packages that do not compile for
// Windows.
const (
	maxNameBytes       = cluster.MaxNameBytes
	maxPartitions      = cluster.MaxPartitions
	maxReplicas        = membership.MaxReplicas
	defaultIdleTimeout = server.DefaultIdleTimeout

	defaultPipelineDeadline = redis.DefaultPipelineDeadline
)

// CheckPlatform returns an error if this system cannot run nodes.
func CheckPlatform() error { return nil }

// hasLeft reports whether err means that the node has left its cluster.
func hasLeft(err error) bool { return errors.Is(err, meta.ErrLeft) }

// hasDiverged reports whether err means that the node's data conflicts with that of the other nodes.
func hasDiverged(err error) bool { return errors.Is(err, local.ErrConflictingLog) }

// needsMigration reports whether err means that the data directory is too old for a start without --migrate.
func needsMigration(err error) bool { return errors.As(err, new(*migration.NeededError)) }

// clusterNode is a cluster node with its transaction service and its HTTP server.
type clusterNode struct {
	*wholenode.Node
	server *server.Server
	log    *slog.Logger
	served []<-chan error // receive the results of Serve and ServeRedis
	stops  []func()       // of what runs beside the node and the server
	jobs   outsideJobs
}

// StartNode starts the cluster node and the HTTP server. It opens the listener first, so that it fails before it
// writes any data if the port is in use.
func StartNode(ctx context.Context, cfg Config, log *slog.Logger) (_ Node, err error) {
	if err := awaitOwnNames(ctx, &cfg, log); err != nil {
		return nil, err
	}
	if cfg.Migrate {
		if err := migrate(ctx, cfg, log); err != nil {
			return nil, err
		}
	}
	ln, err := net.Listen("tcp", cfg.HTTP)
	if err != nil {
		return nil, fmt.Errorf("listen for clients (--http): %w", err)
	}
	redis, options, err := listenForRedis(cfg.redisConfig)
	if err != nil {
		return nil, errors.Join(err, ln.Close())
	}
	c := &clusterNode{log: log, jobs: newOutsideJobs(&cfg)}
	defer func() {
		if err != nil {
			err = errors.Join(err, ln.Close(), c.close())
		}
		if err != nil && redis != nil {
			err = errors.Join(err, redis.Close())
		}
	}()
	clusterConfig := nodeConfig(cfg, log)
	clusterConfig.HTTP = ln.Addr().String()
	serverConfig := server.Config{
		MaxValueBytes: int64(cfg.MaxValueBytes), IdleTimeout: cfg.IdleTimeout,
		AllowedOrigins: cfg.AllowOrigin,
		Logger:         log, LogDropped: cfg.LogDropped,
	}
	keys, err := secureNode(cfg, &clusterConfig, &serverConfig)
	if err != nil {
		return nil, err
	}
	if err := c.useCertificate(cfg, &serverConfig, log); err != nil {
		return nil, err
	}
	if err := c.openAuditLog(cfg, &serverConfig); err != nil {
		return nil, err
	}
	clusterConfig.CertificateExpiry = serverConfig.CertificateExpiry
	clusterConfig.CPUThrottled = func() time.Duration { return cgroup.CPUThrottled(os.DirFS("/")) }
	if c.Node, err = wholenode.Start(clusterConfig); err != nil {
		return nil, err
	}
	if c.server, err = c.NewServer(serverConfig, append(options, server.WithDiagnostics(cfg.diagnostics()))...); err != nil {
		return nil, err
	}
	if keys != nil {
		c.start(func(ctx context.Context) { followSecrets(ctx, keys, cfg.SecretFile, c.Node.Node, log) })
		c.jobs[jobs.SecretFile] = keys.Err
	}
	c.start(func(ctx context.Context) { c.jobs.report(ctx, c.Jobs()) })
	c.serve(c.server.Serve, ln)
	if redis != nil {
		c.serve(c.server.ServeRedis, redis)
		log.Info("the Redis port is open", "redis", cfg.Redis)
	}
	return c, nil
}

// nodeConfig returns the settings of the cluster node, without those of secureNode.
func nodeConfig(cfg Config, log *slog.Logger) cluster.Config {
	c := cluster.Config{
		Name: cfg.Name, DataDir: cfg.DataDir,
		HTTP: cfg.HTTP, Peer: cfg.Peer, Gossip: cfg.Gossip, Advertise: cfg.Advertise, Join: cfg.Join, Expect: cfg.Expect,
		Partitions: cfg.Partitions, Replicas: cfg.Replicas, Zone: cfg.Zone, Weight: uint32(cfg.Weight), ForceReplace: cfg.ForceReplace,
		DeadAfter: cfg.DeadAfter, MinFreeBytes: cfg.MinFreeBytes, RaftLogBytes: cfg.RaftLogBytes, CopyBytesPerSecond: cfg.CopyBytesPerSecond, ScrubInterval: cmp.Or(cfg.ScrubInterval, -1),
		MemoryBytes: cfg.MemoryBytes, Version: cfg.Build.Version,
		Logger: log,
	}
	if cfg.DefaultPartitions { // the node has the same defaults, and warns of given values that its cluster does not have
		c.Partitions = 0
	}
	if cfg.DefaultReplicas {
		c.Replicas = 0
	}
	return c
}

// migrate converts an old data directory. It may wait long, so it comes before the ports open: clients then turn to other nodes at once.
func migrate(ctx context.Context, cfg Config, log *slog.Logger) error {
	c := nodeConfig(cfg, log)
	if _, err := secureNode(cfg, &c, &server.Config{}); err != nil {
		return err
	}
	return cluster.Migrate(ctx, c)
}

// listenForRedis returns the listener of the Redis port and the options of the server for it, or neither if the port is closed.
func listenForRedis(cfg redisConfig) (ln net.Listener, options []server.Option, err error) {
	if cfg.Redis == "" {
		return nil, nil, nil
	}
	if ln, err = net.Listen("tcp", cfg.Redis); err != nil {
		return nil, nil, fmt.Errorf("listen for Redis clients (--redis): %w", err)
	}
	return ln, []server.Option{server.WithRedis(server.RedisConfig{Flush: cfg.RedisFlush, PipelineDeadline: cfg.RedisPipelineDeadline})}, nil
}

// serve serves a listener in a goroutine, for which Stop waits.
func (c *clusterNode) serve(serve func(net.Listener) error, ln net.Listener) {
	served := make(chan error, 1)
	c.served = append(c.served, served)
	go func() { served <- serve(ln) }()
}

// start runs fn in a goroutine until close.
func (c *clusterNode) start(fn func(context.Context)) {
	c.stops = append(c.stops, routine.Start(context.Background(), fn))
}

// requestGrace is the part of StopGrace that running requests get: more than the time limit of a request. The rest is for the transfer of
// the leaderships and for the engine.
const requestGrace = 12 * time.Second

// Stop implements node. It stops the HTTP server first, then the transactions, and then the cluster node. A request that is cut off is no
// failure of the node: any client can cause that.
func (c *clusterNode) Stop(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, requestGrace)
	defer cancel()
	if c.server.Shutdown(ctx) != nil {
		c.log.Warn("closed the connections of clients whose requests had not ended", "after", requestGrace)
	}
	var err error
	for _, served := range c.served {
		err = errors.Join(err, <-served)
	}
	return errors.Join(err, c.close())
}

// close stops all that was started but the server.
func (c *clusterNode) close() error {
	for _, stop := range c.stops {
		stop()
	}
	if c.Node == nil {
		return nil
	}
	return c.Node.Close()
}
