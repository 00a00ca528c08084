package cli

import (
	"encoding/json"
	"fmt"
	"strings"
)

// Note prints a remark on standard error, unless that is for errors in JSON.
func (a *App) Note(format string, args ...any) {
	if !a.AsJSON {
		_, _ = fmt.Fprintf(a.Stderr, "ringkv: %s\n", fmt.Sprintf(format, args...))
	}
}

// Warn prints a warning on standard error. With --json it is a line of JSON, so that a script learns of it too.
func (a *App) Warn(text string) {
	if a.AsJSON {
		_ = json.NewEncoder(a.Stderr).Encode(map[string]string{"warning": text})
		return
	}
	a.Note("warning: %s", text)
}

// WarnOfOutage returns a client.Config.OnOutage that writes to standard error. addrs are the nodes of the client.
func (a *App) WarnOfOutage(addrs []string) func(error) {
	return func(err error) {
		text := "the outage is over: a node responds again"
		if err != nil {
			text = fmt.Sprintf("no node has served a request for some seconds (%v). Still trying %s; if these nodes were replaced, "+
				"name the new ones with --node", err, strings.Join(addrs, ", "))
		}
		if !a.AsJSON || a.Endless { // otherwise standard error is for the one error in JSON
			a.Warn(text)
		}
	}
}
