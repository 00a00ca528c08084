package keycmd

import (
	"context"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// putFlags are the flags of put.
type putFlags struct {
	conditions
	ifAbsent    bool
	ttl         time.Duration
	keepTTL     bool
	contentType string
	coding      string
}

func (a *app) putCommand() *cobra.Command {
	var f putFlags
	cmd := a.ClientCommand(&cobra.Command{
		Use:   "put KEY [VALUE]",
		Short: "Store a value under a key",
		Long: `Store a value under a key. If VALUE is -, the value is read from standard input,
without changes. You can leave VALUE out only if standard input is a whole file,
as in "put photo < photo.jpg".

Exit code 4 if a condition fails, 5 if it is unknown whether the value was
stored.`,
		Example: cli.Examples(
			"ringkv put greeting hello",
			"ringkv put photo --content-type image/jpeg < photo.jpg",
			"date | ringkv put started -",
			"ringkv put lease me --if-absent --ttl 30s",
			"ringkv put greeting goodbye --if-match 17"),
		Args: cli.UsageArgs(cobra.RangeArgs(1, 2)),
		RunE: func(cmd *cobra.Command, args []string) error {
			if cmd.Flags().Changed("ttl") && f.ttl == 0 {
				return cli.UsageError(cmd, errors.New("--ttl 0: want 1ms to 87600h; without --ttl, the key does not expire"))
			}
			opts, err := f.options()
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			value, err := a.value(cmd.Context(), args[1:])
			if cli.Interrupted(cmd.Context(), err) {
				return err
			}
			if err != nil {
				return cli.UsageError(cmd, err)
			}
			return a.WithClient(cmd, func(ctx context.Context, c *client.Client) error {
				return a.put(ctx, c, args[0], value, opts)
			})
		},
	})
	f.conditions.flags(cmd)
	cmd.Flags().BoolVar(&f.ifAbsent, "if-absent", false, "write only if the key does not exist")
	cmd.Flags().DurationVar(&f.ttl, "ttl", 0, "time until the key expires, 1ms to 87600h")
	cmd.Flags().BoolVar(&f.keepTTL, "keep-ttl", false, "keep the key's current TTL")
	cmd.Flags().StringVar(&f.contentType, "content-type", "", "media type of the value, stored with it")
	cmd.Flags().StringVar(&f.coding, "content-encoding", "", "compression of the value, for example gzip, stored with it")
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print the result as JSON")
	return cmd
}

// options returns the client options of the flags.
func (f *putFlags) options() ([]client.PutOption, error) {
	var opts []client.PutOption
	condition, err := f.conditions.option()
	switch {
	case err != nil:
		return nil, err
	case condition != nil && f.ifAbsent:
		return nil, errors.New("--if-absent excludes --if-match and --if-exists")
	case condition != nil:
		opts = append(opts, *condition)
	case f.ifAbsent:
		opts = append(opts, client.IfAbsent())
	}
	switch {
	case f.ttl != 0 && f.keepTTL:
		return nil, errors.New("--ttl excludes --keep-ttl")
	case f.ttl < 0:
		return nil, errors.New("--ttl must not be negative")
	case f.ttl > 0:
		opts = append(opts, client.TTL(f.ttl))
	case f.keepTTL:
		opts = append(opts, client.KeepTTL())
	}
	if f.contentType != "" {
		opts = append(opts, client.ContentType(f.contentType))
	}
	opts = append(opts, client.ContentEncoding(f.coding))
	return opts, nil
}

// value returns the value to store, from the arguments or from standard input.
func (a *app) value(ctx context.Context, args []string) ([]byte, error) {
	if len(args) == 1 && args[0] != "-" {
		return []byte(args[0]), nil
	}
	// In a loop that reads a list, "put $key $unset" would store the rest of that list.
	if len(args) == 0 && !cli.IsWholeFile(a.Stdin) {
		return nil, errors.New(`VALUE is missing: give a value, or "" for an empty one, or - to read it from standard input`)
	}
	return a.Input(ctx, api.DefaultMaxValueBytes) // no node takes more
}

func (a *app) put(ctx context.Context, c *client.Client, key string, value []byte, opts []client.PutOption) error {
	res, err := c.Put(ctx, key, value, opts...)
	if err != nil {
		return err
	}
	verb := "replaced"
	if res.Created {
		verb = "created"
	}
	return a.PrintResult(struct {
		cli.KeyField
		Version api.Version `json:"version"`
		Created bool        `json:"created"`
	}{cli.KeyOf(key), res.Version, res.Created}, "%s version %d\n", verb, res.Version)
}
