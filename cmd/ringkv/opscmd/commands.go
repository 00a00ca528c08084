// Package opscmd owns the commands with which operators inspect and change a running cluster: status, top, doctor, healthcheck, ring,
// plan, drain, remove, replicas, regroup, vacuum, lost, upgrade, secret, ca and token.
//
// It uses package serve only for the defaults and values of a node's settings.
package opscmd

import (
	"github.com/spf13/cobra"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// app is the receiver of this package's commands.
type app struct{ *cli.App }

// AddCommands adds this package's commands to the root command.
func AddCommands(root *cobra.Command, shared *cli.App) {
	a := &app{shared}
	cli.AddTo(root, cli.GroupCluster, a.secretCommand(), a.caCommand(), a.tokenCommand(), a.lostCommand(), a.drainCommand(),
		a.removeCommand(), a.replicasCommand(), a.regroupCommand(), a.vacuumCommand(), a.upgradeCommand())
	cli.AddTo(root, cli.GroupLook, a.statusCommand(), a.topCommand(), a.planCommand(), a.ringCommand(), a.doctorCommand(),
		a.healthcheckCommand())
}
