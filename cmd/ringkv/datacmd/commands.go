// Package datacmd owns the commands that move data into and out of a cluster: backup, restore, archive, export and import. It also owns
// "group rollback", and salvage and check, which read the data directories of stopped nodes.
//
// It starts no node.
package datacmd

import (
	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// app is the receiver of this package's commands.
type app struct{ *cli.App }

// AddCommands adds this package's commands to the root command, which must have the command "group" already.
func AddCommands(root *cobra.Command, shared *cli.App) {
	a := &app{shared}
	cli.AddTo(root, cli.GroupCluster, a.backupCommand(), a.archiveCommand(), a.standbyCommand(), a.switchoverCommand(),
		a.suspendCommand(), a.restoreCommand(), a.salvageCommand(), a.checkCommand())
	cli.AddTo(root, cli.GroupKeys, a.exportCommand(), a.importCommand())
	group, _, _ := root.Find([]string{"group"})
	group.AddCommand(a.groupRollbackCommand())
}
