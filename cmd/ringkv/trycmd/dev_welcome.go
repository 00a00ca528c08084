package trycmd

import (
	"fmt"
	"os"
	"regexp"
	"runtime/debug"
	"slices"
	"strings"

	"github.com/ringkv/ringkv/cmd/ringkv/localcluster"
)

// welcome returns the addresses of the nodes and commands to try.
func welcome(nodes []localcluster.Node, pids []int, redis []string, access devAccess, dir string, kept bool) string {
	scheme, curl := "http", "curl"
	if access.tls != nil {
		scheme, curl = "https", "curl -K "+shellQuote(access.curlFile)
	}
	var b strings.Builder
	b.WriteString("\nThe cluster is up.\n\n")
	for i, n := range nodes {
		fmt.Fprintf(&b, "  %s  %s://%s  pid %d\n", n.Name, scheme, n.HTTP, pids[i])
	}
	first, last := nodes[0].HTTP, nodes[len(nodes)-1].HTTP
	fmt.Fprintf(&b, "\nThe dashboard is at %s://%s/ui/ on every node.\n", scheme, nodes[0].HTTP)
	fmt.Fprintf(&b, `
Put a key on one node, get it from another:

  %[1]s -X PUT -H 'Content-Type: text/plain' -d hello %[2]s://%[3]s/v1/kv/greeting
  %[1]s %[2]s://%[4]s/v1/kv/greeting
  %[1]s %[2]s://%[3]s/v1/cluster
  kill -9 %[5]d        # no data is lost

Run transactions, even while you kill a node:

`, curl, scheme, first, last, pids[len(pids)-1])
	if access.tls != nil {
		fmt.Fprintf(&b, "  export RINGKV_SECRET_FILE=%s\n", shellQuote(access.secretFile))
	}
	fmt.Fprintf(&b, "  %s demo bank --node %s --node %s\n\n", ownCommand(os.Args[0], hasTrimmedPaths()), first, last)
	b.WriteString(redisWelcome(redis, access))
	if access.tls != nil {
		fmt.Fprintf(&b, `A browser warns about the certificate. Continue, and log in with any user name
and the password that cat prints:

  https://%s/ui/
  cat %s

`, first, shellQuote(access.passwordFile))
	}
	fate := "deleted at the end"
	if kept {
		fate = "kept"
	}
	fmt.Fprintf(&b, "The data is in %s (%s). Ctrl-C stops all nodes.\n\n", dir, fate)
	return b.String()
}

// ownCommand returns what the user types to run this program again. "go run" keeps it in a directory go-build, which is in no PATH.
// The command repeats the flag -trimpath, because it would otherwise compile everything again.
func ownCommand(program string, trimmed bool) string {
	switch {
	case !strings.Contains(program, "/go-build") || !strings.HasSuffix(program, "/ringkv"):
		return "ringkv"
	case trimmed:
		return "go run -trimpath ./cmd/ringkv"
	default:
		return "go run ./cmd/ringkv"
	}
}

// hasTrimmedPaths reports whether this program was built with -trimpath.
func hasTrimmedPaths() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-trimpath", Value: "true"})
}

// shellQuote quotes s for a shell if that is necessary.
func shellQuote(s string) string {
	if regexp.MustCompile(`^[\w/.+=:,@%-]+$`).MatchString(s) {
		return s
	}
	return "'" + strings.ReplaceAll(s, "'", `'\''`) + "'"
}
