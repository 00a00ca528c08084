package main

import (
	"io"
	"log"
	"log/slog"
	"strings"

	"github.com/spf13/pflag"
)

// With --log-format json every line of serve is JSON. This file has the lines that do not come from the node.

// beginServeLog is called once serve has read its settings, which may be invalid. It warns of unknown variables.
func (a *app) beginServeLog(cfg *serveConfig) {
	a.serveSettings = cfg
	if !cfg.logsJSON() {
		a.warnUnknownVariables(flagNames())
		return
	}
	if a.logQueue != nil { // as in queueOutput, which undoes it
		log.SetOutput(slog.NewLogLogger(cfg.logger(flushingWriter{queue: a.logQueue}).Handler(), slog.LevelError).Writer())
	}
	logger := cfg.logger(a.stderr)
	for name, meant := range a.unknownVariables(flagNames()) {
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
		cfg = logSettings(args, a.env)
	}
	if !cfg.logsJSON() {
		return a.report(err, false)
	}
	text, _, _ := strings.Cut(err.Error(), "\nTry: ")
	cfg.logger(a.stderr).Error("serve has ended", "err", text, "exit_code", exitCode(err))
	return exitCode(err)
}

// logSettings finds the format of the log for a command line that serve could not parse. It ignores all errors.
func logSettings(args, env []string) *serveConfig {
	var cfg serveConfig
	fs := pflag.NewFlagSet("", pflag.ContinueOnError)
	fs.ParseErrorsAllowlist.UnknownFlags = true
	fs.SetOutput(io.Discard)
	fs.StringVar(&cfg.LogFormat, "log-format", "", "")
	file := fs.String(configFlag, "", "")
	_ = fs.Parse(args)
	_ = fillFlags(fs, *file, env)
	return &cfg
}
