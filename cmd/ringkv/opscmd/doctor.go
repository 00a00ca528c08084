package opscmd

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// reportReadme is the first file of a report.
const reportReadme = `This file was made by "ringkv doctor" for a bug report.

cluster.json          members of the cluster
stats.json            figures of the last hour, of all nodes
moves.json            replicas on their way to another node
NODE/node.json        version, uptime and settings
NODE/log.txt          end of the log
NODE/metrics.txt      what Prometheus would read
NODE/health.json      problems, as this node sees them
NODE/ready.txt        whether the node is ready, and what it waits for
NODE/goroutines.txt   where the process is busy
NODE/memory.pprof     where it uses memory, for "go tool pprof"
NODE/cpu.pprof        where it uses CPU time, with --profile
errors.txt            what could not be collected

It contains names and addresses of nodes, but no values, keys, tokens or secrets. In log
lines a placeholder like #3f9a1c2b stands for a key or another quoted text.
Metrics and problems name the folder of each consumer group.
`

func (a *app) doctorCommand() *cobra.Command {
	var profile time.Duration
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "doctor [FILE]",
		Short: "Collect what a bug report needs into one file",
		Long: `Collect the versions, settings, recent log lines, metrics, problems and
statistics of all nodes into one compressed file, which you can attach to a bug
report. With -, the file goes to standard output.

The file contains the names and addresses of nodes. It contains no values, keys,
tokens or secrets. In log lines, a placeholder like #3f9a1c2b replaces each key.
Metrics and problems name the folder of each consumer group.

If the cluster is slow, run the command with --profile during the slowdown. The
file then shows where the nodes spend CPU time.

In a secured cluster this needs the permission "admin".`,
		Example: cli.Examples("ringkv doctor", "ringkv doctor --profile 10s", "ringkv doctor report.tar.gz --node 10.0.0.7:8080 --secret-file cluster.secret"),
		Args:    cli.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			path := "ringkv-doctor-" + time.Now().Format("20060102-150405") + ".tar.gz"
			if len(args) > 0 {
				path = args[0]
			}
			return a.doctor(cmd, path, profile)
		},
	})
	cmd.Flags().DurationVar(&profile, "profile", 0, fmt.Sprintf("also profile the CPU time of all nodes for this long, 1s to %ds", api.MaxProfileSeconds))
	cmd.ValidArgsFunction = cli.CompleteFiles
	return cmd
}

func (a *app) doctor(cmd *cobra.Command, path string, profile time.Duration) error {
	timeout, err := cli.TimeoutOf(cmd)
	if err != nil {
		return err
	}
	if profile != 0 && (profile < time.Second || profile > api.MaxProfileSeconds*time.Second) {
		return cli.UsageError(cmd, fmt.Errorf("--profile %v: must be from 1s to %ds", profile, api.MaxProfileSeconds))
	}
	file, toStdout := cli.OutFile{Name: path}, path == cli.Stream || a.IsStdout(path)
	if !toStdout {
		if err := file.Check(); err != nil {
			return err
		}
	}
	tlsConfig, token, err := a.Credentials()
	if err != nil {
		return cli.UsageError(cmd, err)
	}
	ctx, cancel := context.WithTimeout(cmd.Context(), timeout+profile)
	defer cancel()
	r := newReport(tlsConfig, token, cmp.Or(a.Timeouts.ReadTimeout, timeout/3), profile)
	defer r.close()
	nodes, err := r.members(ctx, a.Addrs())
	if err != nil {
		return a.Explain(err, a.Addrs())
	}
	if r.collect(ctx, nodes); !slices.ContainsFunc(nodes, func(n reportNode) bool { return len(n.has) > 0 }) {
		return fmt.Errorf("%w: %s: %s\nName a running node with --node. Secured ones need --secret-file, or --ca and --token-file",
			client.ErrUnavailable, nodes[0].addr, strings.Join(nodes[0].missing, "; "))
	}
	if toStdout {
		if err := r.write(a.Stdout); err != nil {
			return err
		}
		return printReport(a.Stderr, r, "The file")
	}
	if err := file.Write(cmd.Context(), r.write); err != nil {
		return err
	}
	return printReport(a.Stdout, r, path)
}

// reportNode is a node that a report asks.
type reportNode struct {
	name, addr string
	has        []string // what was collected, in words
	missing    []string // why something was not
}

// members asks one node after the other for the members of the cluster. If none can tell, as before a cluster has formed, the result is
// the nodes that were asked. Error: the credentials are wrong.
func (r *report) members(ctx context.Context, addrs []string) ([]reportNode, error) {
	asked := make([]reportNode, 0, len(addrs))
	for _, addr := range addrs {
		asked = append(asked, reportNode{name: addr, addr: addr})
		body, err := r.get(ctx, addr, api.PathCluster)
		var c api.Cluster
		if err == nil {
			err = json.Unmarshal(body, &c)
		}
		if errors.Is(err, api.ErrUnauthorized) {
			return nil, err
		}
		if err != nil || c.ClusterID == "" { // another program may answer with any JSON
			continue
		}
		r.add("cluster.json", body)
		r.first = addr
		var nodes []reportNode
		for _, n := range members(&c) {
			nodes = append(nodes, reportNode{name: n.Name, addr: n.HTTP})
		}
		return nodes, nil
	}
	return asked, nil
}

// printReport says what a file has, so that people can decide whether to send it.
func printReport(out io.Writer, r *report, file string) error {
	collected := cli.Table("NODE\tCOLLECTED\n", r.nodes, func(n *reportNode) string {
		return orDash(n.name) + "\t" + output.Escape(strings.Join(slices.Concat(n.has, n.missing), ", "))
	})
	_, err := fmt.Fprintf(out, `%s
%s can be attached to a bug report. It contains names and addresses of
nodes, settings, log lines and figures, but no values, keys, tokens or secrets:
in log lines a placeholder like #3f9a1c2b stands for a key. To see for yourself, unpack
it with tar -xzf. Add the logs of nodes that did not answer.
Metrics and problems name the folder of each consumer group.
`, collected, file)
	return err
}
