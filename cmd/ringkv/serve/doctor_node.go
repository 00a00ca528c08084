package serve

import (
	"time"

	"github.com/spf13/pflag"

	"github.com/ringkv/ringkv/api"
)

// settingsOf returns all flags with their values. No flag has a secret as its value: secrets are in files.
func settingsOf(fs *pflag.FlagSet) map[string]string {
	settings := make(map[string]string)
	fs.VisitAll(func(f *pflag.Flag) {
		if f.Name != "help" {
			settings[f.Name] = f.Value.String()
		}
	})
	return settings
}

// diagnostics returns a function that describes this node for a bug report. The server adds the rest.
func (c *Config) diagnostics() func() api.Diagnostics {
	started := time.Now()
	return func() api.Diagnostics {
		return api.Diagnostics{
			Name: c.Name, Version: c.Build.String(), UptimeMs: time.Since(started).Milliseconds(), Settings: c.Settings, Log: c.Tail.Lines(),
		}
	}
}
