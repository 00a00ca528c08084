package serve

import (
	"github.com/spf13/pflag"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// FindLocalNode gives a client command the address and the secret that serve would use in the same environment. So the units of the
// archiver, the standby and the vacuum follow the node's settings, and need no copy of them.
//
// The settings count only if RINGKV_CONFIG names their file, and if the command is given no node.
func FindLocalNode(shared *cli.App) error {
	a := &app{App: shared}
	a.DefaultSecret = a.secretFromUnit()
	if len(a.GivenNodes()) > 0 || a.Getenv(cli.Variable(configFlag)) == "" {
		return nil
	}
	var cfg Config
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	cfg.Flags(fs)
	fs.String(configFlag, "", "")
	parseAsTyped(fs)
	if err := fillFlags(fs, "", a.Env); err != nil {
		return err
	}
	a.DefaultNode = LocalAddr(cfg.HTTP)
	if fs.Changed("secret-file") {
		a.DefaultSecret = cfg.SecretFile
	}
	return nil
}
