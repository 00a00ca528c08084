package main

import (
	"io"

	"github.com/ringkv/ringkv/api/client"
	"github.com/ringkv/ringkv/cmd/ringkv/output"
)

// App holds what all commands use of the process. Tests replace it.
type App struct {
	stdin  io.Reader
	stdout io.Writer
	stderr io.Writer
	env    []string // the environment variables, as NAME=value

	timeouts client.Config // of the client commands; zeros mean the defaults. Tests set it
	logQueue *output.Queue // the queue in front of stderr; nil except in serve

	// The flags that many commands have. They can share these fields, because a process runs one command.
	nodes                     nodeList
	secretFile, tokenFile, ca string
	asJSON                    bool
}
