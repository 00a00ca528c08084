package serve

import (
	"io"
	"log"
	"log/slog"
	"strings"

	"github.com/spf13/pflag"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
)

// With --log-format json every line of serve is JSON. This file has the lines that do not come from the node.

// beginServeLog is called once serve has read its settings, which may be invalid. It warns of unknown variables.
func (a *app) beginServeLog(cfg *Config) {
	a.serveSettings = cfg
	if !cfg.logsJSON() {
		a.WarnUnknownVariables(FlagNames())
		return
	}
	if a.LogQueue != nil { // as in QueueOutput, which undoes it
		log.SetOutput(slog.NewLogLogger(cfg.logger(cli.FlushingWriter{Queue: a.LogQueue}).Handler(), slog.LevelError).Writer())
	}
	logger := cfg.logger(a.Stderr)
	for name, meant := range a.UnknownVariables(FlagNames()) {
		if meant == "" {
			logger.Warn("unknown variable", "variable", name)
		} else {
			logger.Warn("unknown variable", "variable", name, "did_you_mean", meant)
		}
	}
}

// reportServe is report for the error that has ended serve. args is the command line.
func (a *app) reportServe(err error, args []string) int {
	cfg := a.serveSettings
	if cfg == nil {
		cfg = logSettings(args, a.Env)
	}
	if !cfg.logsJSON() {
		return a.Report(err, false)
	}
	text, _, _ := strings.Cut(err.Error(), "\nTry: ")
	cfg.logger(a.Stderr).Error("serve has ended", "err", text, "exit_code", cli.ExitCode(err))
	return cli.ExitCode(err)
}

// logSettings finds the format of the log for a command line that serve could not parse. It ignores all errors.
func logSettings(args, env []string) *Config {
	var cfg Config
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.ParseErrorsAllowlist.UnknownFlags = true
	fs.SetOutput(io.Discard)
	fs.StringVar(&cfg.LogFormat, "log-format", "", "")
	file := fs.String(configFlag, "", "")
	_ = fs.Parse(args)
	_ = fillFlags(fs, *file, env)
	return &cfg
}
