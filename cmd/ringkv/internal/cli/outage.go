package cli

import (
	"encoding/json"
	"fmt"
	"strings"
)

// WarnOfOutage returns a client.Config.OnOutage that writes to standard error. addrs are the nodes of the client.
func (a *App) WarnOfOutage(addrs []string) func(error) {
	return func(err error) {
		text := "the outage is over: a node responds again"
		if err != nil {
			text = fmt.Sprintf("no node has served a request for some seconds (%v). Still trying %s; if these nodes were replaced, "+
				"name the new ones with --node", err, strings.Join(addrs, ", "))
		}
		if a.AsJSON && a.Endless {
			quoted, _ := json.Marshal(text) // cannot fail for a string
			_, _ = fmt.Fprintf(a.Stderr, "{\"warning\":%s}\n", quoted)
			return
		}
		a.Note("warning: %s", text)
	}
}
