// Package keycmd owns the commands that read and write keys: get, put, touch, delete, list, count, totals, du, index, query, watch, tail,
// journal, group, txn, update-all and lock.
//
// They reach a cluster only through package client.
package keycmd

import (
	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// app is the receiver of this package's commands.
type app struct{ *cli.App }

// AddCommands adds this package's commands to the root command.
func AddCommands(root *cobra.Command, shared *cli.App) {
	a := &app{shared}
	cli.AddTo(root, cli.GroupKeys, a.getCommand(), a.putCommand(), a.touchCommand(), a.deleteCommand(), a.listCommand(),
		a.countCommand(), a.totalsCommand(), a.indexCommand(), a.queryCommand(), a.watchCommand(), a.tailCommand(), a.journalCommand(),
		a.groupCommand(), a.txnCommand(), a.updateAllCommand(), a.lockCommand())
	cli.AddTo(root, cli.GroupLook, a.duCommand())
}
