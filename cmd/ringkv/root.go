package main

import (
	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/datacmd"
	"github.com/ringkv/ringkv/cmd/ringkv/keycmd"
	"github.com/ringkv/ringkv/cmd/ringkv/opscmd"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
	"github.com/ringkv/ringkv/cmd/ringkv/trycmd"
)

const rootLong = `ringkv is a sharded, replicated key-value store.

  ringkv dev                      run three nodes on this machine, to try it
  ringkv demo bank                run example transactions on them
  ringkv serve                    run one node
  ringkv put greeting hello       store a value; any node accepts requests
  ringkv get greeting             read it

The client commands send their requests to the nodes given by --node, or else by
the variable RINGKV_NODES, or else to the node whose settings file RINGKV_CONFIG
names, or else to 127.0.0.1, ports 8080 (the default of serve) and 8081 to 8083
(the defaults of dev).

Durations have a unit: 500ms, 30s, 1h30m, 7d. Sizes are bytes, or have a unit:
512MiB, 2GB.

An unset shell variable yields an empty flag or argument. Commands refuse it, so
that it never stands for all keys or for no condition. A value may be empty.

With --json, errors are printed as JSON too, on standard error. They have the
format of the HTTP API's problem documents.

Exit codes:
  0    success
  1    error; a write was not applied, unless the message says otherwise
  2    invalid command line or request
  3    key, journal, index, lock, transaction or node not found; archive
       history: no row
  4    condition failed (--if-match, --if-absent, conditions and bounds of txn);
       a write of a protected key, or an append to a key that is no journal;
       list, query and totals: the result lacks misfits that might match;
       import: a key has changed since the export; archive changes: a gap in the
       archive; tail: a trimmed or changed journal; journal: one that has
       stopped or was skipped; restore: a journal that has started again;
       standby run and standby promote: the standby was undone, or no longer
       matches its archive; salvage, lost and standby promote: data is lost
  5    outcome unknown: the write may be applied now or later, or not at all
  6    conflict with other writers of the same keys; nothing was written, and a
       retry may succeed
  7    lock not acquired within --wait, or lost
  8    serve: the node was removed from its cluster and cannot start again
  9    serve: the node's data conflicts with that of the other nodes; it does
       not start again on that data directory
  130  interrupted by Ctrl-C or SIGTERM; watch, serve, dev, archive run,
       standby run, tail --follow and archive changes --follow then return 0`

func (a *app) rootCommand() *cobra.Command {
	build := cli.ReadVersion(version, revision)
	root := &cobra.Command{
		Use:           "ringkv",
		Short:         "A sharded, replicated key-value store",
		Long:          rootLong,
		SilenceUsage:  true,
		SilenceErrors: true,
		Args:          cli.UsageArgs(cobra.NoArgs),
		Version:       build.String(),
		RunE:          func(cmd *cobra.Command, _ []string) error { return cmd.Help() },
		PersistentPreRunE: func(cmd *cobra.Command, args []string) error {
			if !cli.WantsJSON(cmd, args) {
				a.WarnUnknownVariables(serve.FlagNames())
			}
			if cmd.Flags().Lookup("node") == nil {
				return nil
			}
			if err := serve.FindLocalNode(a.App); err != nil {
				return cli.UsageError(cmd, err)
			}
			return nil
		},
	}
	a.PrepareRoot(root)
	a.reportServe = serve.AddCommand(root, a.App, build, a.start)
	keycmd.AddCommands(root, a.App)
	datacmd.AddCommands(root, a.App)
	opscmd.AddCommands(root, a.App)
	trycmd.AddCommands(root, a.App)
	cli.AddTo(root, cli.GroupLook, a.versionCommand())
	cli.FinishRoot(root)
	return root
}

func (a *app) versionCommand() *cobra.Command {
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Print the version of this program",
		Args:  cli.UsageArgs(cobra.NoArgs),
		RunE: func(*cobra.Command, []string) error {
			v := cli.ReadVersion(version, revision)
			return a.PrintResult(v, "%v\n", v)
		},
	}
	cmd.Flags().BoolVar(&a.AsJSON, "json", false, "print JSON")
	return cmd
}
