package keycmd

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
	"github.com/ringkv/ringkv/internal/userfile"
)

// txnFlags are the flags of txn.
type txnFlags struct {
	timeout  time.Duration
	short    shortTxn
	protocol string
	key      string
	once     bool
}

const txnLong = `Run a transaction on any keys. Either all of its operations are applied, or
none.

Write the transaction as flags, or as the JSON of the HTTP API in FILE or on
standard input. The operations run in the order of their flags, and each one
sees the effects of those before it:

  Conditions:                                   Operations:
  --if KEY=VALUE     the key has this value     --get KEY
  --if KEY@17        the key has this version   --put KEY=VALUE
  --if KEY!          the key exists             --delete KEY
  --if !KEY          the key does not exist     --add KEY=BY[,min=N][,max=N]
  --if-lock NAME@42  the lock is held with this fencing token

After --put, --ttl 30s or --keep-ttl sets the expiry of its key.

A RANGE is PREFIX[,start=KEY][,end=KEY], where end is exclusive. The prefix must
contain a complete {tag}, and both keys must begin with it. An operation on a
range cannot follow a write to a key in that range:

  --if-count RANGE[,min=N][,max=N]     bounds on its number of keys, 0 to 1,000
  --list RANGE[,limit=N][,keys-only]   read its first keys, by default 100
  --delete-range RANGE[,limit=N]       delete its first keys, or all up to 1,000

A FIELD is a member of a JSON value: KEY#POINTER, such as order/9#/status:

  --if-field FIELD=JSON                it equals this JSON scalar
  --if-field FIELD!  or  !FIELD        it exists, or does not exist
  --if-number FIELD[,min=N][,max=N]    it is within bounds; also for a whole KEY
  --add-field FIELD=BY[,min=N][,max=N] the result is the member's new number
  --patch KEY=JSON                     apply a JSON Merge Patch (RFC 7396)

Where a flag takes a KEY, one that contains "#/" needs --literal-keys.

A journal is a counter KEY, which must contain a {tag}, and numbered entries.
Use KEY for nothing else: an append adds 1 to any integer there, even a balance.
The result of an append is the number of its entry. "ringkv tail" prints them:

  --append KEY=VALUE                   add an entry; --ttl may follow
  --append-json KEY=JSON               the same; these may follow an object too:
  --include NAME=KEY                   a member with the value of a key
  --stamp NAME                         a member with the node's time

If a condition fails, nothing is written and the exit code is 4. If there are
operations with --else-get, --else-put and the like, they run instead, and the
exit code is 0.

An add can have a bound of its own: --add acct/1=-100,min=0 fails the
transaction if acct/1 is less than 100. A key that contains "=" needs the JSON
form. So does a key with "#" in a FIELD or --if-number, and in a condition a key
that begins or ends with "!". In the shell, quote "!", as in --if '!tx/9'.

If a key such as tx/9 guards a payment, store a refusal in that key before you
report it, as in the examples. Otherwise a delayed attempt can still pay.

If the response is lost, the command asks a node for the outcome. With
--exactly-once or --idempotency-key it learns the outcome and the results even
if that node dies. This usually adds one more partition to the transaction.

Exit code 4 if a condition or a bound failed, a key is protected, or the key of
an append is no journal. It is 6 if conflicts with other transactions lasted
until the timeout, and 5 if the outcome is unknown; then try
"ringkv txn status ID" later.`

func (a *app) txnCommand() *cobra.Command {
	var f txnFlags
	cmd := a.StreamCommand(&cobra.Command{
		Use:   "txn [FILE | --if … --put … --add …]",
		Short: "Run a transaction on several keys",
		Long:  txnLong,
		Example: cli.Examples(
			"ringkv txn --add acct/1=-100,min=0 --add acct/2=100",
			"ringkv txn --if '!tx/9' --add acct/1=-100,min=0 --add acct/2=100 --put tx/9=paid --ttl 24h --get acct/2",
			"ringkv txn --if '!tx/9' --put tx/9=declined --ttl 24h --else-get tx/9",
			"ringkv txn --if sku/7@17 --put sku/7=red --else-get sku/7 --json",
			"ringkv txn --list '{jobs}/,limit=1' --delete-range '{jobs}/,limit=1'",
			`ringkv txn --if-field 'order/9#/status="new"' --patch 'order/9={"status":"paid"}'`,
			`ringkv txn --add 'acct/{7}=5' --append-json 'ledger/{7}={"paid":5}' --include 'balance=acct/{7}' --stamp at`,
			"ringkv txn transfer.json --idempotency-key 'rent of May'",
			`echo '{"then":[{"op":"get","key":"a"},{"op":"get","key":"b"}]}' | ringkv txn`,
			"ringkv txn status ID"),
		Args: cli.UsageArgs(cobra.MaximumNArgs(1)),
		RunE: func(cmd *cobra.Command, args []string) error {
			t, err := a.transaction(cmd, &f, args)
			if cli.Interrupted(cmd.Context(), err) {
				return err
			}
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			return a.WithTimeout(cmd, f.timeout, func(ctx context.Context, c *client.Client) error {
				return a.transact(ctx, c, t)
			})
		},
	})
	f.short.flags(cmd)
	fs := cmd.Flags()
	fs.DurationVar(&f.timeout, "timeout", api.DefaultTxnTimeout, "time limit of the transaction, 1ms to 60s")
	fs.StringVar(&f.protocol, "protocol", "", "commit protocol: auto, 2pc or 3pc (default auto)")
	fs.StringVar(&f.key, "idempotency-key", "", "apply transactions with this key at most once in 24 hours")
	fs.BoolVar(&f.once, "exactly-once", false, "generate an idempotency key; retry until answered")
	fs.BoolVar(&a.AsJSON, "json", false, "print the result as JSON, even if a condition failed")
	cmd.ValidArgsFunction = cli.CompleteFiles
	cmd.AddCommand(a.txnStatusCommand())
	return cmd
}

// transaction returns the transaction that the flags and arguments describe. It extends f.timeout by the time for the response.
func (a *app) transaction(cmd *cobra.Command, f *txnFlags, args []string) (*client.Txn, error) {
	const slack = 10 * time.Second // for the network, and for asking for a lost outcome
	opts, err := f.options(cmd)
	if err != nil {
		return nil, err
	}
	var t *client.Txn
	if len(f.short.steps) > 0 {
		if len(args) > 0 {
			return nil, errors.New("give the transaction either in a file or as flags")
		}
		if f.short.fieldAsKey != nil && !f.short.literalKeys {
			return nil, f.short.fieldAsKey
		}
		t = f.short.txn(opts...)
		f.timeout += slack
	} else {
		if cmd.Flags().Changed("timeout") || f.protocol != "" {
			return nil, errors.New("--timeout and --protocol are only for a transaction in flags; in JSON, set its fields timeout and protocol")
		}
		body, err := a.txnBody(cmd.Context(), args)
		if err != nil {
			return nil, err
		}
		if err := checkSyntax(body); err != nil {
			return nil, err
		}
		t = client.TxnFromJSON(body, opts...)
		f.timeout = api.MaxTxnTimeout + slack
	}
	if f.key != "" {
		t.IdempotencyKey(f.key)
	}
	return t, nil
}

// options returns the client options of the flags.
func (f *txnFlags) options(cmd *cobra.Command) ([]client.TxnOption, error) {
	opts, err := cli.ProtocolOption(f.protocol)
	if err != nil {
		return nil, err
	}
	if cmd.Flags().Changed("timeout") {
		if f.timeout < api.MinTxnTimeout || f.timeout > api.MaxTxnTimeout {
			return nil, fmt.Errorf("--timeout %v: want %v to %v", f.timeout, api.MinTxnTimeout, api.MaxTxnTimeout)
		}
		opts = append(opts, client.TxnTimeout(f.timeout))
	}
	if f.once && f.key != "" {
		return nil, errors.New("--exactly-once generates a key, so it excludes --idempotency-key")
	}
	if f.once {
		opts = append(opts, client.ExactlyOnce())
	}
	return opts, nil
}

// maxTxnInput is the size of the longest JSON that a node takes for a transaction: all keys and values with every byte escaped.
const maxTxnInput = 6*api.MaxTxnBytes + api.MaxTxnItems*(2<<10)

// txnBody returns the JSON of the named file or of standard input, as UTF-8.
func (a *app) txnBody(ctx context.Context, args []string) ([]byte, error) {
	if len(args) == 1 && args[0] != cli.Stream {
		body, err := userfile.Read(args[0], maxTxnInput)
		return body, cli.AsLimitError(args[0], err)
	}
	if len(args) == 0 && output.IsTerminal(a.Stdin) {
		return nil, errors.New("no transaction: give it as flags, or its JSON in a file or on standard input")
	}
	body, err := a.Input(ctx, maxTxnInput)
	if err != nil {
		return nil, err
	}
	if len(body) == 0 {
		return nil, errors.New("no transaction: there are no flags, no file, and standard input is empty")
	}
	return userfile.Decode(body)
}

// checkSyntax names the line of malformed JSON. A node would name only the byte.
func checkSyntax(body []byte) error {
	var malformed *json.SyntaxError
	if json.Valid(body) || !errors.As(json.Unmarshal(body, new(struct{})), &malformed) {
		return nil
	}
	if _, err := api.DecodeTxn(body, 0); err == nil { // values may be nested deeper than encoding/json allows
		return nil
	}
	line := 1 + bytes.Count(body[:max(malformed.Offset-1, 0)], []byte("\n"))
	return fmt.Errorf("line %d of the transaction: %w: look for a comma after the last item, a comment, or text without quotes", line, malformed)
}

func (a *app) transact(ctx context.Context, c *client.Client, t *client.Txn) error {
	r, err := c.Transact(ctx, t)
	switch {
	case err != nil:
		return a.txnFailed(ctx, c, err)
	case a.AsJSON:
		return a.printTxnJSON(r)
	default:
		return a.printTxn(r)
	}
}

// txnFailed returns err with the failed conditions, or with the command that shows the outcome later. With --json it also
// prints the failed conditions on standard output.
func (a *app) txnFailed(ctx context.Context, c *client.Client, err error) error {
	failed, ok := errors.AsType[*client.Error](err)
	if !ok {
		return err
	}
	if failed.Outcome == api.Unknown && failed.Txn != "" {
		return fmt.Errorf("%w\nFor the outcome, try later: ringkv txn status %s", err, failed.Txn)
	}
	refused, ok := errors.AsType[*client.TxnFailedError](err)
	if !ok {
		return err
	}
	if a.AsJSON {
		return cmp.Or(a.PrintJSON(txnRefusal{Txn: failed.Txn, Failed: refused.Failed}), err)
	}
	text := "nothing was written"
	for i := range refused.Failed {
		f := &refused.Failed[i]
		line := f.String()
		if p, ok := errors.AsType[*api.Problem](err); ok && strings.HasPrefix(p.Detail, fmt.Sprintf("/%s/%d: ", f.In, f.Index)) {
			line = strings.TrimSuffix(p.Detail, fmt.Sprintf(" (and %d more)", len(refused.Failed)-1)) // it has the bound too
		}
		text += "\n  " + line + foundValue(ctx, c, f)
	}
	return &cli.CodedError{Code: cli.ExitCondition, Err: errors.New(text)}
}

// foundValue names the value to which an add has failed. It returns "" for other failures, and if the key has changed since.
func foundValue(ctx context.Context, c *client.Client, f *api.TxnFailure) string {
	if f.Code != api.FailedBound && f.Code != api.FailedOverflow && f.Code != api.FailedNotANumber {
		return ""
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	switch item, err := c.Get(ctx, string(f.Key)); {
	case err == nil && item.Version == f.Version:
		return fmt.Sprintf("; the stored value is %.40q", item.Value)
	case errors.Is(err, client.ErrNotFound) && f.Version == 0:
		return "; the key does not exist, which counts as 0"
	}
	return ""
}

// txnRefusal is the output of --json for a transaction with failed conditions or bounds.
type txnRefusal struct {
	Txn       string           `json:"txn,omitempty"` // only if the transaction contained writes
	Committed bool             `json:"committed"`     // always false
	Failed    []api.TxnFailure `json:"failed"`
}
