package rules

import (
	"go/ast"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

// virtualPackages have harnesses that run in virtual time, on a network in memory.
var virtualPackages = []string{"api/client", "api/server", "cluster/network/transport", "txn/service"}

// realSockets are the tests that call testnet.Real, and what they need the kernel's sockets or the real clock for.
var realSockets = map[string]string{
	"api/client TestKeysAndValuesAreBytes":                           "the lean transport and net/http, with values of 1 MiB",
	"api/client TestHTTPS":                                           "TLS with the default dialer",
	"api/client TestAbandonedIdleConnection":                         "the lean transport peeks at the socket",
	"api/server TestSameByNetHTTPAlone":                              "package http1 and net/http on TCP",
	"api/server TestDeletedSecretEndsConnections":                    "TLS: package secret must recognize the server's sockets",
	"api/server TestShutdownAnswersQueuedConnections":                "the kernel's accept queue",
	"api/server TestShutdownRefusesClientsBeforeItClosesTheListener": "the kernel must refuse new connections",
	"api/server TestShutdownAnswersDuringTheTransition":              "the accept queue of a port with and without TLS",
	"api/server TestProfiles":                                        "the CPU profiler runs on the real clock",
	"cluster/network/transport TestStreamOverTCP":                    "streams with the default dialer",
	"cluster/network/transport TestStreamOverTLS":                    "the same with TLS",
	"cluster/network/transport TestTLS":                              "HTTP between peers",
	"cluster/network/transport TestNonblockingWrite":                 "a write to a full socket buffer",
	"cluster/network/transport TestRenewTLS":                         "a renewal waits on a mutex, which would stop virtual time",
}

// opensSocket matches the functions and types that bypass package testnet.
var opensSocket = regexp.MustCompile(`^((net|tls)\.(Listen|Dial)(TCP|Unix|Packet|Timeout|Config|WithDialer)?|httptest\.New\w*Server|http\.(Get|Post|Head))$`)

// TestRealSocketsAreListed keeps virtual time the default. A test on the real clock can fail only because the machine is busy.
// Benchmarks are exempt, and so are the SDK's examples, which show clienttest as users call it.
func TestRealSocketsAreListed(t *testing.T) {
	used := make(map[string]bool)
	eachTestSource(t, func(file string, src *ast.File) {
		for _, decl := range src.Decls {
			f, ok := decl.(*ast.FuncDecl)
			if !ok || strings.HasPrefix(f.Name.Name, "Benchmark") {
				continue
			}
			test := path.Dir(file) + " " + f.Name.Name
			for _, name := range qualifiedNames(f) {
				used[test] = used[test] || name == "testnet.Real"
				if opensSocket.MatchString(name) && slices.Contains(virtualPackages, path.Dir(file)) {
					t.Errorf("%s uses %s: use internal/test/testnet", test, name)
				}
			}
			if used[test] && realSockets[test] == "" {
				t.Errorf("%s calls testnet.Real: run it with testnet.Virtual, or list it with its reason", test)
			}
		}
	})
	for test := range realSockets {
		if !used[test] {
			t.Errorf("%s does not call testnet.Real: remove it from the list", test)
		}
	}
}

// qualifiedNames returns the expressions of the form a.b in a function.
func qualifiedNames(f *ast.FuncDecl) (names []string) {
	for n := range ast.Preorder(f) {
		if sel, ok := n.(*ast.SelectorExpr); ok {
			if pkg, ok := sel.X.(*ast.Ident); ok {
				names = append(names, pkg.Name+"."+sel.Sel.Name)
			}
		}
	}
	return names
}
