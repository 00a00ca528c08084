package cli

import (
	"io"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// App holds what all commands use of the process. Tests replace it.
type App struct {
	Stdin  io.Reader
	Stdout io.Writer
	Stderr io.Writer
	Env    []string // the environment variables, as NAME=value

	Timeouts  client.Config     // of the client commands; zeros mean the defaults. Tests set it
	OnMisfits func(api.Misfits) // gets the misfits that nodes report to the command's clients
	Endless   bool              // the command runs until it is interrupted, so it warns of an outage even with --json or --timeout
	LogQueue  *output.Queue     // the queue in front of stderr; nil except in serve

	// DefaultNode and DefaultSecret are the address and the secret file of the node on this machine, if they are known.
	DefaultNode, DefaultSecret string

	// The flags that many commands have. They can share these fields, because a process runs one command.
	Nodes                     NodeList
	SecretFile, tokenFile, CA string
	AsJSON                    bool
}
