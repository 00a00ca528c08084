package cli

import (
	"fmt"
	"iter"
	"slices"
	"strings"
)

// envPrefix is the prefix of the environment variables: --data-dir is RINGKV_DATA_DIR.
const envPrefix = "RINGKV_"

// Environment variables that lock sets for COMMAND.
const (
	LockNameVariable  = "RINGKV_LOCK_NAME"
	LockTokenVariable = "RINGKV_LOCK_TOKEN"
)

// Variable returns the name of the environment variable of a flag.
func Variable(name string) string {
	return envPrefix + strings.ToUpper(strings.ReplaceAll(name, "-", "_"))
}

// WarnUnknownVariables warns of UnknownVariables, so that a misspelt setting does not go unnoticed.
func (a *App) WarnUnknownVariables(serveFlags []string) {
	for name, meant := range a.UnknownVariables(serveFlags) {
		hint := ""
		if meant != "" {
			hint = "; did you mean " + meant + "?"
		}
		_, _ = fmt.Fprintf(a.Stderr, "ringkv: warning: unknown variable %s%s\n", name, hint)
	}
}

// UnknownVariables yields the environment variables that begin with envPrefix but are unknown, each with a known one of a similar name,
// or "".
func (a *App) UnknownVariables(serveFlags []string) iter.Seq2[string, string] {
	return func(yield func(name, meant string) bool) {
		known := KnownVariables(serveFlags)
		for _, v := range a.Env {
			name, value, _ := strings.Cut(v, "=")
			if !strings.HasPrefix(name, envPrefix) || value == "" || slices.Contains(known, name) || isFromKubernetes(name) {
				continue
			}
			meant := nearest(name, known)
			if distance(name, meant) > (len(name)-len(envPrefix))/2 {
				meant = ""
			}
			if !yield(name, meant) {
				return
			}
		}
	}
}

// KnownVariables returns the variables of the flags of serve and of --node, those that lock sets for its command, and those of the
// Compose files, to which users may add nodes.
func KnownVariables(serveFlags []string) []string {
	names := []string{NodesVariable, TokenVariable, Variable("token-file"), Variable("ca"), LockNameVariable, LockTokenVariable}
	for _, flag := range serveFlags {
		names = append(names, Variable(flag))
	}
	names = append(names, Variable("image"))
	for node := 1; node <= 9; node++ {
		names = append(names, Variable(fmt.Sprint("port", node)), Variable(fmt.Sprint("redis-port", node)))
	}
	return names
}

// WithoutSettings returns env without the variables that set flags of serve: the nodes of a local cluster get theirs as flags.
func WithoutSettings(env []string) []string {
	return slices.DeleteFunc(slices.Clone(env), func(v string) bool { return strings.HasPrefix(v, envPrefix) })
}

// isFromKubernetes reports whether a variable looks like those that Kubernetes sets in every container for a service called
// ringkv, such as RINGKV_SERVICE_HOST and RINGKV_PORT_8080_TCP_ADDR.
func isFromKubernetes(name string) bool {
	return strings.HasSuffix(name, "_SERVICE_HOST") || strings.Contains(name, "_SERVICE_PORT") ||
		strings.HasSuffix(name, "_PORT") || strings.Contains(name, "_TCP") || strings.Contains(name, "_UDP")
}

// nearest returns the name with the smallest edit distance.
func nearest(name string, among []string) string {
	return slices.MinFunc(among, func(a, b string) int { return distance(name, a) - distance(name, b) })
}

// distance returns the edit distance: how many letters must be added, removed or replaced to turn a into b.
func distance(a, b string) int {
	row := make([]int, len(b)+1)
	for j := range row {
		row[j] = j
	}
	for i := range len(a) {
		diagonal := row[0]
		row[0] = i + 1
		for j := range len(b) {
			change := diagonal
			if a[i] != b[j] {
				change++
			}
			diagonal = row[j+1]
			row[j+1] = min(change, row[j]+1, row[j+1]+1)
		}
	}
	return row[len(b)]
}
