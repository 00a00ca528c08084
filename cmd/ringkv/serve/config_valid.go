package serve

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/cluster/members/formation"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

const (
	maxWeight        = 1000
	minDeadAfter     = 10 * time.Second
	minScrubInterval = 10 * time.Second
	minRaftLogBytes  = 32 << 20  // as cluster.MinRaftLogBytes
	minCopyRate      = 1 << 20   // as cluster.MinCopyRate
	minFreeBytes     = 256 << 20 // a quarter of it must be enough for the storage engine to write a memtable to disk
)

// validate checks c, and splits and cleans c.Join. The error names the flag and says what is valid.
func (c *Config) validate() error {
	return cmp.Or(c.checkIdentity(), c.checkAddresses(), c.checkRedis(), c.checkJoin(), c.checkNumbers(), c.checkMemory(),
		c.secretConfig.check(), c.httpsConfig.check(), c.checkCertificate(), CheckLogLevel(c.LogLevel), c.checkLogFormat())
}

func (c *Config) checkIdentity() error {
	if err := checkLabel("--name", c.Name); err != nil {
		return err
	}
	if c.Zone != "" {
		if err := checkLabel("--zone", c.Zone); err != nil {
			return err
		}
	}
	if c.ForceReplace != "" && !regexp.MustCompile(`^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$`).MatchString(c.ForceReplace) {
		return fmt.Errorf("--force-replace %q: want the UUID that the log of the waiting node names", c.ForceReplace)
	}
	if c.DataDir == "" {
		return fmt.Errorf("--data-dir must not be empty")
	}
	return nil
}

// checkLabel limits a name to characters that are readable in logs, tables and URLs.
func checkLabel(flag, s string) error {
	if len(s) > maxNameBytes || !regexp.MustCompile(`^[\w.-]+$`).MatchString(s) {
		return fmt.Errorf("%s %q: must be 1 to %d letters, digits, '-', '_' and '.'", flag, s, maxNameBytes)
	}
	return nil
}

func (c *Config) checkAddresses() error {
	if err := checkHost("--advertise", c.Advertise); c.Advertise != "" && err != nil {
		return err
	}
	seen := make(map[string]string)
	for _, l := range c.listens() {
		if err := c.checkListen(l.flag, l.addr); err != nil {
			return err
		}
		if other := seen[l.addr]; other != "" {
			return fmt.Errorf("%s and %s are both %s: they need different ports", other, l.flag, l.addr)
		}
		seen[l.addr] = l.flag
	}
	return nil
}

// listener is an address that a node listens on, and its flag.
type listener struct{ flag, addr string }

func (c *Config) listens() []listener {
	return []listener{{"--http", c.HTTP}, {"--peer", c.Peer}, {"--gossip", c.Gossip}}
}

// checkExposed requires a secret or --insecure for addresses other than loopback. It returns the host.
func (c *Config) checkExposed(flag, addr string) (host string, err error) {
	host, err = checkHostPort(flag, addr)
	if err == nil && !isLoopback(host) && !c.Insecure && c.SecretFile == "" {
		err = fmt.Errorf("%s %s is not a loopback address: everybody who can reach the port could read and write all data. "+
			"Secure the cluster with --secret-file (ringkv secret --help), or permit this with --insecure if the network is private", flag, addr)
	}
	return host, err
}

// checkListen checks an address that others are told.
func (c *Config) checkListen(flag, addr string) error {
	host, err := c.checkExposed(flag, addr)
	if err != nil {
		return err
	}
	if isUnspecified(host) && c.Advertise == "" {
		return fmt.Errorf("%s %s means all addresses of this machine: "+
			"name the one that others should use with --advertise", flag, addr)
	}
	return nil
}

// exampleAddrs has the default address for each flag, as an example.
var exampleAddrs = map[string]string{
	"--http": DefaultHTTP, "--peer": defaultPeer, "--gossip": defaultGossip, "--join": defaultGossip, "--redis": exampleRedis,
}

// checkHostPort returns the host of addr, which must have a numeric port.
func checkHostPort(flag, addr string) (host string, err error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", fmt.Errorf("%s %q: want host:port, for example %s", flag, addr, exampleAddrs[flag])
	}
	if n, err := strconv.ParseUint(port, 10, 16); err != nil || n == 0 {
		return "", fmt.Errorf("%s %q: port %q must be 1 to 65535", flag, addr, port)
	}
	return host, nil
}

// checkHost requires a host name or IP address without a port.
func checkHost(flag, host string) error {
	if _, err := netip.ParseAddr(host); err == nil && !isUnspecified(host) {
		return nil
	}
	if host == "" || isUnspecified(host) || strings.ContainsAny(host, ":/ []") {
		return fmt.Errorf("%s %q: want a host name or IP address without port", flag, host)
	}
	return nil
}

func isLoopback(host string) bool {
	ip, err := netip.ParseAddr(host)
	return err == nil && ip.Unmap().IsLoopback() || host == "localhost"
}

func isUnspecified(host string) bool {
	ip, err := netip.ParseAddr(host)
	return host == "" || err == nil && ip.Unmap().IsUnspecified()
}

// LocalAddr returns the address under which this machine reaches a listener on addr.
func LocalAddr(addr string) string {
	host, port, err := net.SplitHostPort(addr)
	if err != nil || !isUnspecified(host) {
		return addr
	}
	return net.JoinHostPort("127.0.0.1", port)
}

func (c *Config) checkJoin() error {
	c.Join = cli.SplitList(strings.Join(c.Join, ","))
	for _, addr := range c.Join {
		host, err := checkHostPort("--join", addr)
		if err != nil {
			return err
		}
		if isUnspecified(host) {
			return fmt.Errorf("--join %s: must name the host of a member", addr)
		}
	}
	return formation.CheckExpect(c.Expect, c.Join, c.ownGossip())
}

// ownGossip returns the address under which others reach this node's gossip.
func (c *Config) ownGossip() string {
	_, port, err := net.SplitHostPort(c.Gossip)
	if err != nil || c.Advertise == "" {
		return c.Gossip
	}
	return net.JoinHostPort(c.Advertise, port)
}

// CheckPartitions checks the value of --partitions.
func CheckPartitions(n int) error {
	if n < 1 || n > maxPartitions || n&(n-1) != 0 {
		return fmt.Errorf("--partitions %d: want a power of two, 1 to %d", n, maxPartitions)
	}
	return nil
}

func (c *Config) checkNumbers() error {
	if err := CheckPartitions(c.Partitions); err != nil {
		return err
	}
	switch {
	case c.Replicas < 1 || c.Replicas > maxReplicas:
		return fmt.Errorf("--replicas %d: want 1 to %d; with 3, one node can fail", c.Replicas, maxReplicas)
	case c.Weight < 1 || c.Weight > maxWeight:
		return fmt.Errorf("--weight %d: want 1 to %d", c.Weight, maxWeight)
	case c.MaxValueBytes < 1 || c.MaxValueBytes > api.DefaultMaxValueBytes:
		return fmt.Errorf("--max-value-bytes %d: want 1 to %d", c.MaxValueBytes, api.DefaultMaxValueBytes)
	case c.DeadAfter < minDeadAfter:
		return fmt.Errorf("--dead-after %v: want %v or more, so that a restart does not move data", c.DeadAfter, minDeadAfter)
	case c.ScrubInterval != 0 && c.ScrubInterval < minScrubInterval:
		return fmt.Errorf("--scrub-interval %v: want %v or more, or 0 for never", c.ScrubInterval, minScrubInterval)
	case c.RaftLogBytes < minRaftLogBytes:
		return fmt.Errorf("--raft-log-bytes %d: want %d or more", c.RaftLogBytes, minRaftLogBytes)
	case c.CopyBytesPerSecond < minCopyRate:
		return fmt.Errorf("--copy-bytes-per-second %d: want %d or more", c.CopyBytesPerSecond, minCopyRate)
	case c.MinFreeBytes < minFreeBytes:
		return fmt.Errorf("--min-free-bytes %d: want %d or more, because reads and deletes need disk space too", c.MinFreeBytes, minFreeBytes)
	}
	return nil
}

// CheckLogLevel returns an error if --log-level does not accept the value.
func CheckLogLevel(name string) error {
	if _, ok := logLevels[strings.ToLower(name)]; !ok {
		return fmt.Errorf("--log-level %q: want debug, info, warn or error", name)
	}
	return nil
}

func (c *Config) checkLogFormat() error {
	if !strings.EqualFold(c.LogFormat, "text") && !strings.EqualFold(c.LogFormat, "json") {
		return fmt.Errorf("--log-format %q: want text or json", c.LogFormat)
	}
	return nil
}
