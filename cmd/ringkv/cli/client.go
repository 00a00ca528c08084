package cli

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
)

const (
	// NodesVariable is the environment variable of --node, a comma-separated list.
	NodesVariable = "RINGKV_NODES"
	// Attempts is enough to wait for the election of a leader, and few enough to fail soon if there is no cluster.
	Attempts = 6
)

// DefaultTimeout is the time limit of most client commands.
const DefaultTimeout = 15 * time.Second

// ClientCommand adds the flags of a command that sends requests: the nodes, the credentials and a time limit.
func (a *App) ClientCommand(cmd *cobra.Command) *cobra.Command {
	a.StreamCommand(cmd).Flags().Duration("timeout", DefaultTimeout, "time limit")
	return cmd
}

// StreamCommand is ClientCommand without a time limit.
func (a *App) StreamCommand(cmd *cobra.Command) *cobra.Command {
	cmd.Flags().VarP(&a.Nodes, "node", "n", "HTTP host:port of any node; repeatable, tried in this order (env "+NodesVariable+")")
	a.AccessFlags(cmd)
	return cmd
}

// TimeoutOf returns the value of --timeout, and 0 if cmd does not have that flag.
func TimeoutOf(cmd *cobra.Command) (time.Duration, error) {
	timeout, err := cmd.Flags().GetDuration("timeout")
	if err == nil && timeout <= 0 {
		return 0, UsageError(cmd, fmt.Errorf("--timeout %v: must be more than 0", timeout))
	}
	return timeout, nil
}

// ListingTimeout is the usage of --timeout in a command that calls GivenTimeout.
const ListingTimeout = "time limit; a listing of keys has none unless this flag is given"

// GivenTimeout is TimeoutOf for work that grows with the number of keys: 0 unless the flag is given. Each request has its own limit.
func GivenTimeout(cmd *cobra.Command) (time.Duration, error) {
	if !cmd.Flags().Changed("timeout") {
		return 0, nil
	}
	return TimeoutOf(cmd)
}

// WithGivenTimeout is WithClient with the time limit of GivenTimeout.
func (a *App) WithGivenTimeout(cmd *cobra.Command, fn func(context.Context, *client.Client) error) error {
	timeout, err := GivenTimeout(cmd)
	if err != nil {
		return err
	}
	return a.WithTimeout(cmd, timeout, fn)
}

// NodeList is the value of --node. It must not be empty: if a script passes an unset variable, the command would otherwise use
// the cluster at the default addresses.
type NodeList []string

// Set implements pflag.Value: it adds the nodes of a comma-separated list.
func (l *NodeList) Set(s string) error {
	nodes := SplitList(s)
	if len(nodes) == 0 {
		return errors.New("must be host:port")
	}
	*l = append(*l, nodes...)
	return nil
}

func (l *NodeList) String() string { return strings.Join(*l, ",") }

// Type implements pflag.Value, for the help.
func (l *NodeList) Type() string { return "strings" }

// GivenNodes returns the nodes of the flag, or else of the environment.
func (a *App) GivenNodes() []string {
	if len(a.Nodes) > 0 {
		return a.Nodes
	}
	return SplitList(a.Getenv(NodesVariable))
}

// Addrs returns GivenNodes, or else DefaultNode, or else the default addresses of serve and dev. The client skips an address at which
// another program listens.
func (a *App) Addrs() []string {
	if nodes := a.GivenNodes(); len(nodes) > 0 {
		return nodes
	}
	if a.DefaultNode != "" {
		return []string{a.DefaultNode}
	}
	return []string{"127.0.0.1:8080", "127.0.0.1:8081", "127.0.0.1:8082", "127.0.0.1:8083"}
}

// Getenv returns the value of an environment variable, "" if it is not set.
func (a *App) Getenv(name string) string {
	for _, v := range a.Env {
		if value, ok := strings.CutPrefix(v, name+"="); ok {
			return value
		}
	}
	return ""
}

// SplitList splits s at commas, trims the parts, and drops empty ones.
func SplitList(s string) []string {
	var list []string
	for part := range strings.SplitSeq(s, ",") {
		if part = strings.TrimSpace(part); part != "" {
			list = append(list, part)
		}
	}
	return list
}

// DirectClient returns a client that uses only the nodes of a.addrs, in this order. It warns of an outage.
func (a *App) DirectClient() (*client.Client, error) { return a.directClient(true) }

func (a *App) directClient(warns bool) (*client.Client, error) {
	cfg := a.Timeouts
	if warns && cfg.OnOutage == nil {
		cfg.OnOutage = a.WarnOfOutage(a.Addrs())
	}
	cfg.Nodes, cfg.Direct, cfg.MaxAttempts = a.Addrs(), true, Attempts
	cfg.OnMisfits = a.OnMisfits
	cfg.SameCluster = !a.Endless // otherwise the second half of a command could go to another cluster in --node
	return a.NewClient(cfg)
}

// Run returns the RunE of a client command that has nothing to check before it calls fn.
func (a *App) Run(fn func(ctx context.Context, c *client.Client, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error { return fn(ctx, c, args) })
	}
}

// WithClient calls fn with a direct client, and with the time limit of cmd's --timeout if it has that flag.
func (a *App) WithClient(cmd *cobra.Command, fn func(context.Context, *client.Client) error) error {
	timeout, err := TimeoutOf(cmd)
	if err != nil {
		return err
	}
	return a.WithTimeout(cmd, timeout, fn)
}

// WithTimeout is WithClient with another time limit; 0 means none.
func (a *App) WithTimeout(cmd *cobra.Command, timeout time.Duration, fn func(context.Context, *client.Client) error) error {
	c, err := a.directClient(a.Endless || timeout == 0 || timeout > DefaultTimeout) // otherwise the error comes soon enough
	if err != nil {
		return UsageError(cmd, err)
	}
	defer func() { _ = c.Close() }()
	ctx := cmd.Context()
	if timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, timeout)
		defer cancel()
	}
	return a.Explain(fn(ctx, c), a.Addrs())
}

// ExplainTLS adds advice to an error of a node that uses TLS when the client does not, or the other way round, or that has another
// secret. It returns nil for other errors.
func (a *App) ExplainTLS(err error) error {
	switch {
	case errors.As(err, new(x509.UnknownAuthorityError)) && a.SecretPath() == "" && a.OrEnv(a.CA, "ca") == "":
		return fmt.Errorf("%w\nAdd --ca with the cluster's certificates. \"ringkv ca --secret-file FILE\" prints them", err)
	case errors.As(err, new(x509.UnknownAuthorityError)):
		return fmt.Errorf("%w\nThe node has another secret than the file given with --secret-file or --ca: copy the cluster's current one", err)
	case errors.As(err, new(tls.RecordHeaderError)), errors.Is(err, http.ErrSchemeMismatch):
		return fmt.Errorf("%w\nThe node does not use TLS: leave out --secret-file, --ca and --token-file, and their variables", err)
	case err != nil && strings.Contains(err.Error(), "HTTP request to an HTTPS server"): // the text of net/http
		return fmt.Errorf("%w\nThe cluster is secured: add --secret-file, or --ca and --token-file", err)
	}
	return nil
}

// Explain adds advice to an error if no node responded, or not in time, or if the response is not from ringkv.
func (a *App) Explain(err error, addrs []string) error {
	switch {
	case errors.Is(err, api.ErrUnauthorized):
		return fmt.Errorf("%w\nName a file with a valid token with --token-file, or one with the cluster's secret with --secret-file", err)
	case errors.Is(err, api.ErrDiskFull):
		return fmt.Errorf("%w\n\"ringkv status\" names the nodes that need space", err)
	case errors.Is(err, api.ErrRestoring):
		return fmt.Errorf("%w\n\"ringkv status\" says what the cluster waits for", err)
	case errors.Is(err, api.ErrSuspended):
		return fmt.Errorf("%w\nIf a standby has taken over, name it with --node. Otherwise \"ringkv status\" says how to go on", err)
	case errors.Is(err, api.ErrNotEmpty):
		return fmt.Errorf("%w\nRestore into a new cluster before clients write to it, or add keys to this one with --prefix, --database or --all-keys", err)
	}
	failed, ok := errors.AsType[*client.Error](err)
	if !ok || errors.As(err, new(*api.Problem)) {
		return err
	}
	if explained := a.ExplainTLS(err); explained != nil {
		return explained
	}
	switch {
	case errors.Is(err, client.ErrNoNode):
		return fmt.Errorf("%w. To start a first cluster, run ringkv dev or ringkv serve; if other nodes run, name one with --node", err)
	case errors.Is(err, client.ErrUnavailable):
		return fmt.Errorf("%w\nNo node responds at %s. Start one (ringkv dev, ringkv serve), or name a running node with --node",
			err, strings.Join(addrs, ", "))
	case errors.Is(err, api.ErrTooManyRequests): // not a problem document
		return fmt.Errorf("%w\nA proxy or gateway at %s limits the requests: raise its limit, or name a node with --node", err, failed.Node)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w\nTimed out; check that a majority of the nodes run (ringkv status)", err)
	case errors.Is(err, api.ErrInvalid) && failed.Attempts > 0: // a response, but not a problem document
		return fmt.Errorf("%w\n%s is not a ringkv HTTP address: use the --http address of a node", err, failed.Node)
	}
	return err
}

// ProtocolOption returns the client option for the named commit protocol, and none if name is empty.
func ProtocolOption(name string) ([]client.TxnOption, error) {
	switch p := api.TxnProtocol(strings.ToLower(name)); p {
	case "":
		return nil, nil
	case api.ProtocolAuto, api.Protocol2PC, api.Protocol3PC:
		return []client.TxnOption{client.Protocol(p)}, nil
	default:
		return nil, fmt.Errorf("--protocol %q: want auto, 2pc or 3pc", name)
	}
}
