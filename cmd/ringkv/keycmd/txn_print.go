package keycmd

import (
	"context"
	"fmt"
	"strings"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// printTxn prints r as text: a summary, and a line for each operation and each listed key.
func (a *app) printTxn(r *client.TxnResult) error {
	if r.Lost {
		return a.Printf("committed %s (the response with the results was lost)\n", r.ID)
	}
	again := ""
	switch {
	case r.Truncated:
		again = ", already applied earlier with this idempotency key; the results were too large to keep"
	case r.Replayed:
		again = ", already applied earlier with this idempotency key"
	}
	return a.Printf("committed %s: branch %s, %s, %s, %s%s\n%s", r.ID, r.Branch, r.Protocol,
		cli.Counted(len(r.Partitions), "partition"), cli.Counted(r.Attempts, "attempt"), again, cli.Table("", r.Results, resultLine))
}

// resultLine returns the key, the value if there is one, and the version, separated by tabs. A list has a line for each key too.
func resultLine(r *client.OpResult) string {
	line := cli.AppendPlain([]byte("  "), r.Key)
	switch {
	case r.Items != nil:
		lines := []string{"  listed " + cli.Counted(len(r.Items), "key")}
		for _, it := range r.Items {
			lines = append(lines, "  "+resultLine(&client.OpResult{Key: it.Key, Exists: true, Value: it.Value, Version: it.Version}))
		}
		return strings.Join(lines, "\n")
	case r.Key == "":
		return "  deleted " + cli.Counted(r.Deleted, "key")
	case !r.Exists:
		return string(line) + "\t\tabsent"
	case r.Value == nil:
		return fmt.Sprintf("%s\t\tversion %d", line, r.Version)
	default:
		return fmt.Sprintf("%s\t= %s\tversion %d", line, cli.AppendPlain(nil, string(r.Value)), r.Version)
	}
}

// printTxnJSON prints r as in the HTTP API, with the additional fields lost and replayed.
func (a *app) printTxnJSON(r *client.TxnResult) error {
	if r.Lost {
		return a.PrintJSON(struct {
			Txn       string `json:"txn"`
			Committed bool   `json:"committed"`
			Lost      bool   `json:"lost"`
		}{r.ID, true, true})
	}
	v := api.TxnResult{
		Txn: r.ID, Committed: true, Branch: r.Branch, Protocol: r.Protocol, Partitions: r.Partitions, Attempts: r.Attempts,
		ResultsTruncated: r.Truncated,
	}
	for i := range r.Results {
		v.Results = append(v.Results, wireResult(&r.Results[i]))
	}
	text := v.AppendJSON(nil)
	if r.Replayed {
		text = append(text[:len(text)-1], `,"replayed":true}`...)
	}
	return a.Printf("%s\n", text)
}

// wireResult converts the result of an operation back to that of the HTTP API. Only results of ranges have no key.
func wireResult(r *client.OpResult) api.TxnOpResult {
	switch {
	case r.Items != nil:
		items := make([]api.Item, len(r.Items))
		for i, it := range r.Items {
			items[i] = api.Item{Key: []byte(it.Key), Value: it.Value, Version: it.Version}
		}
		return api.TxnOpResult{Items: items}
	case r.Key == "":
		return api.TxnOpResult{Deleted: &r.Deleted}
	}
	return api.TxnOpResult{Key: []byte(r.Key), Exists: r.Exists, Value: r.Value, Version: r.Version}
}

func (a *app) txnStatusCommand() *cobra.Command {
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "status ID",
		Short: "Show the outcome of a transaction",
		Long: `Show the outcome of a transaction: committed, aborted (it has written nothing,
and never will) or pending. Outcomes are kept for at least 15 minutes, but not
for read-only transactions.

The exit code is 0 for each of these outcomes, and 3 if the transaction is not
known.`,
		Example: cli.Examples("ringkv txn status 1A2b…"),
		Args:    cli.UsageArgs(cobra.ExactArgs(1)),
		RunE: a.Run(func(ctx context.Context, c *client.Client, args []string) error {
			id := strings.TrimSpace(args[0])
			state, err := c.TxnStatus(ctx, id)
			if err != nil {
				return err
			}
			return a.PrintResult(api.TxnStatus{Txn: id, Status: state}, "%s\n", state)
		}),
	})
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON")
	return cmd
}
