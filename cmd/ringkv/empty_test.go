package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
)

// Flags that many commands have.
const (
	credentialFlags = " secret-file token-file ca "
	clientFlags     = " node timeout "
	filterFlags     = " where where-null on-misfits "
	stepFlags       = " if if-lock if-count get touch delete put add list delete-range ttl keep-ttl " +
		"else-get else-touch else-delete else-put else-add else-list else-delete-range " +
		"if-field if-number add-field patch append append-json include stamp else-add-field else-patch else-append else-append-json "
	demoFlagNames = "node clients duration count size keep json" + credentialFlags
)

// emptyFlags has every flag of every command. With an empty value, a flag is refused, or counts as absent, or is a value.
// Each empty argument is refused, unless the command has emptyArgs.
var emptyFlags = map[string]struct {
	args            string // a valid command line, after the command. ARCHIVE and CSV stand for files
	refused, absent string
	value           string // the empty text is a value like any other
	emptyArgs       []int  // the positions at which an empty argument is not wrong usage
}{
	"": {},

	// Commands that write.
	"put": {
		args: "k v", emptyArgs: []int{1},
		refused: "if-match if-exists if-absent ttl keep-ttl json" + clientFlags + credentialFlags, absent: "content-type content-encoding",
	},
	"delete": {args: "k", refused: "if-match if-exists prefix journals yes dry-run json" + clientFlags + credentialFlags},
	"touch":  {args: "k --no-ttl", refused: "ttl no-ttl json" + clientFlags + credentialFlags},
	"txn":    {args: "--put=k=v", refused: "idempotency-key exactly-once literal-keys json" + stepFlags + clientFlags + credentialFlags, absent: "protocol"},
	"import": {
		args: "CSV",
		refused: "prefix key-column value-column key-field if-absent overwrite as-data skip-bad allow-partial effects ignore-groups " +
			"dry-run json node" + credentialFlags,
		absent: "encoding format",
	},
	"lock": {args: "name --wait=0s -- true", emptyArgs: []int{3}, refused: "ttl wait owner json node" + credentialFlags},
	"restore": {
		args:    "ARCHIVE --at=latest --prefix=shop/ --into=check/ --overwrite",
		refused: "prefix into database overwrite all-keys effects ignore-groups keep-ttl undo yes at key-file node" + credentialFlags,
	},
	"index":        {},
	"index create": {args: "x --prefix=a/ --field=/n", refused: "prefix all-keys field optional json" + clientFlags + credentialFlags},
	"index drop":   {args: "x", refused: clientFlags + credentialFlags},
	"group":        {},
	"group create": {args: "p/ --journals=j/", refused: "journals effects drop-effects from yes node" + credentialFlags},
	"group skip":   {args: "p/ {1}", refused: "to yes node" + credentialFlags},
	"group delete": {args: "p/", refused: "yes node" + credentialFlags},
	"group list":   {refused: "json" + clientFlags + credentialFlags},
	"journal":      {},
	"group rollback": {
		args:    "p/ ARCHIVE --at=latest",
		refused: "to-start at key-file effects prefix into keep-ttl accept-loss backup yes node" + credentialFlags,
	},
	"journal trim": {
		args:    "j/{1} --keep=1 --positions=p/",
		refused: "prefix before keep older-than stamp positions no-consumers dry-run json node" + credentialFlags,
	},
	"journal adopt": {args: "j/{1}", refused: "prefix undo yes json node" + credentialFlags},
	"journal delete": {
		args:    "j/{1} --positions=p/",
		refused: "prefix older-than stamp positions no-consumers dry-run yes json node" + credentialFlags,
	},
	"suspend":         {refused: "undo yes force node" + credentialFlags},
	"archive":         {},
	"archive run":     {args: "target", refused: "interval full-every keep max-lag name key-file node" + credentialFlags},
	"archive extract": {args: "ARCHIVE - --at=latest", refused: "at key-file overwrite"},
	"standby":         {},
	"standby run":     {args: "ARCHIVE", refused: "max-lag key-file node" + credentialFlags},
	"standby promote": {args: "ARCHIVE", refused: "requested-at yes dry-run force without-archive json key-file node" + credentialFlags},
	"switchover":      {args: "ARCHIVE --from 127.0.0.1:1", refused: "from requested-at dry-run json key-file node" + credentialFlags},
	"archive forget":  {args: "default", refused: clientFlags + credentialFlags},
	"token":           {},
	"token create": {
		args:    "shop --monitor",
		refused: "read write append read-all write-all append-all monitor backup admin ttl max-work json" + clientFlags + credentialFlags,
	},
	"token limit":    {args: "0000000000000001 --max-work=1", refused: "max-work" + clientFlags + credentialFlags},
	"token revoke":   {args: "0000000000000001", refused: clientFlags + credentialFlags},
	"drain":          {args: "n1", refused: "undo no-wait" + clientFlags + credentialFlags},
	"remove":         {args: "n1", refused: "no-wait" + clientFlags + credentialFlags},
	"regroup":        {refused: "no-wait" + clientFlags + credentialFlags},
	"vacuum":         {refused: "now no-wait fresh cancel" + clientFlags + credentialFlags},
	"replicas":       {args: "3", refused: "no-wait" + clientFlags + credentialFlags},
	"lost":           {args: "0-0 --yes", refused: "yes node" + credentialFlags},
	"upgrade hold":   {refused: "undo" + clientFlags + credentialFlags},
	"upgrade finish": {refused: clientFlags + credentialFlags},
	"secret":         {args: "missing/file"},
	"salvage":        {args: "missing", refused: "output overwrite temp-dir"},
	"demo":           {},
	"demo bank":      {refused: demoFlagNames, absent: "protocol"},
	"demo shop":      {refused: demoFlagNames, absent: "protocol"},
	"demo delivery":  {refused: demoFlagNames, absent: "protocol"},
	"bench": {
		args: "get", absent: "protocol",
		refused: "workload clients value-size keys hot expiring exactly-once duration count rate every warmup server-pids merge any-node " +
			"net-http json local secured rounds copy-bytes-per-second dir idle node" + credentialFlags,
	},
	"dev": {
		args:    "--gossip-port=0", // so that no cluster starts if a flag is not refused
		refused: "nodes partitions dir secure restart migrate http-port peer-port gossip-port redis-port ready-within log-level",
	},

	// Commands that read.
	"get": {args: "k", refused: "stale json prefix" + clientFlags + credentialFlags},
	"list": {
		refused: "limit reverse snapshot values json column prefix start end delimiter" + filterFlags + clientFlags + credentialFlags,
	},
	"count":           {refused: "json prefix" + clientFlags + credentialFlags},
	"du":              {refused: "limit json node prefix" + credentialFlags},
	"export":          {refused: "snapshot node prefix" + credentialFlags},
	"watch":           {refused: "limit key initial values json prefix cursor" + clientFlags + credentialFlags},
	"tail":            {args: "{j}", refused: "after last since stamp follow json node" + credentialFlags},
	"journal list":    {args: "j/", refused: "positions problems prefix json" + clientFlags + credentialFlags},
	"txn status":      {args: "id", refused: "json" + clientFlags + credentialFlags},
	"status":          {refused: "watch check json" + clientFlags + credentialFlags},
	"top":             {refused: "limit once json" + clientFlags + credentialFlags},
	"plan":            {args: "--drain=n1", refused: "replicas regroup json add drain remove" + clientFlags + credentialFlags},
	"ring":            {refused: "json" + clientFlags + credentialFlags},
	"healthcheck":     {refused: "ready timeout http" + credentialFlags},
	"upgrade":         {refused: clientFlags + credentialFlags},
	"token list":      {refused: "json" + clientFlags + credentialFlags},
	"secret status":   {refused: "json" + clientFlags + credentialFlags},
	"ca":              {refused: "secret-file"},
	"check":           {args: "missing", refused: "temp-dir"},
	"doctor":          {args: "missing/file", refused: "profile" + clientFlags + credentialFlags},
	"backup":          {args: "-", refused: "node overwrite prefix" + credentialFlags},
	"backup verify":   {args: "missing"},
	"archive status":  {args: "ARCHIVE", refused: "json key-file"},
	"archive history": {args: "ARCHIVE shop/1", refused: "since until initial json key-file"},
	"archive changes": {args: "ARCHIVE", refused: "prefix since after until initial follow key-file"},
	"archive verify":  {args: "ARCHIVE", refused: "key-file"},
	"version":         {refused: "json"},
	"index list":      {refused: "json" + clientFlags + credentialFlags},
	"query": {
		args: "x", value: "equal",
		refused: "equal-null start end misfits limit reverse values json column" + filterFlags + clientFlags + credentialFlags,
	},
	"totals": {
		args: "--index=x", value: "equal",
		refused: "prefix index equal-null start end group-by of csv json" + filterFlags + clientFlags + credentialFlags,
	},
	"update-all": {
		args: "x/ --copy=/a=/b --progress=u", refused: "prefix progress patch copy dry-run json" + filterFlags + clientFlags + credentialFlags,
	},

	"serve": {
		refused: "name data-dir http peer gossip expect partitions replicas weight max-value-bytes dead-after memory-bytes min-free-bytes " +
			"raft-log-bytes copy-bytes-per-second scrub-interval log-level log-format insecure idle-timeout redis-flush redis-pipeline-deadline migrate",
		absent: "advertise join force-replace zone secret-file transition tls-name tls-cert tls-key audit-log allow-origin allow-host redis config",
	},
}

// refusingNode records requests, and forbids them all.
type refusingNode struct {
	addr  string
	files *strings.Replacer

	mu       sync.Mutex // guards requests
	requests []string
}

// newRefusingNode also changes to an empty directory.
func newRefusingNode(t *testing.T) *refusingNode {
	here, err := os.Getwd()
	if err != nil {
		t.Fatal(err)
	}
	t.Chdir(t.TempDir())
	n := &refusingNode{
		files: strings.NewReplacer("ARCHIVE", filepath.Join(here, "testdata/archive"), "CSV", filepath.Join(here, "importfile/testdata/plain.csv")),
	}
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		n.record(fmt.Sprintf("%s %s %s %s", r.Method, r.RequestURI, r.Header.Get(api.HeaderContentType), body))
		clienttest.WriteProblem(w, r, api.ErrForbidden)
	}))
	t.Cleanup(server.Close)
	n.addr = server.Listener.Addr().String()
	return n
}

func (n *refusingNode) record(request string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.requests = append(n.requests, request)
}

// commandEffect is what a command has done. The start of a node counts as a request.
type commandEffect struct {
	code             int
	requests, stderr string
}

func (n *refusingNode) run(args ...string) commandEffect {
	args = slices.Clone(args)
	for i := range args {
		args[i] = n.files.Replace(args[i])
	}
	var stderr strings.Builder
	a := &app{App: &cli.App{Stdin: strings.NewReader(""), Stdout: io.Discard, Stderr: &stderr, Env: []string{"RINGKV_NODES=" + n.addr, "RINGKV_HTTP=" + n.addr}}}
	a.start = func(_ context.Context, cfg serve.Config, _ *slog.Logger) (serve.Node, error) {
		cfg.Settings, cfg.Tail, cfg.Stderr, cfg.LogDropped = nil, nil, nil, nil
		n.record(fmt.Sprintf("%+v", cfg))
		return nil, errors.New("not started")
	}
	code := a.main(args)
	n.mu.Lock()
	defer n.mu.Unlock()
	requests := strings.Join(slices.Compact(slices.Sorted(slices.Values(n.requests))), "\n")
	n.requests = nil
	return commandEffect{code, requests, stderr.String()}
}

func TestEveryFlagIsTriedEmpty(t *testing.T) {
	missing := maps.Clone(emptyFlags)
	var look func(*cobra.Command)
	look = func(cmd *cobra.Command) {
		name := strings.TrimSpace(strings.TrimPrefix(cmd.CommandPath(), "ringkv"))
		c, known := emptyFlags[name]
		delete(missing, name)
		var flags []string
		cmd.LocalFlags().VisitAll(func(f *pflag.Flag) { flags = append(flags, f.Name) })
		slices.Sort(flags)
		if listed := slices.Sorted(strings.FieldsSeq(c.refused + " " + c.absent + " " + c.value)); !known || !slices.Equal(flags, listed) {
			t.Errorf("%q has the flags\n%v, but emptyFlags has\n%v\nDecide what an empty value does: see empty.go", name, flags, listed)
		}
		for _, sub := range cmd.Commands() {
			look(sub)
		}
	}
	look((&app{App: &cli.App{}}).rootCommand())
	for name := range missing {
		t.Errorf("there is no command %q", name)
	}
}

func TestEmptyFlagsAndArguments(t *testing.T) {
	n := newRefusingNode(t)
	for name, c := range emptyFlags {
		command, args := strings.Fields(name), strings.Fields(c.args)
		if len(args) == 0 && c.refused+c.absent == "" {
			continue
		}
		with := func(flag string) commandEffect {
			return n.run(slices.Concat(command, []string{"--" + flag + "="}, args)...)
		}
		without := n.run(slices.Concat(command, args)...)
		if without.code == cli.ExitUsage && name != "dev" && name != "ca" {
			t.Errorf("%s %s is wrong usage itself: %s", name, c.args, without.stderr)
		}
		for flag := range strings.FieldsSeq(c.refused) {
			if got := with(flag); got.code != cli.ExitUsage || got.requests != "" || got == without || !strings.Contains(got.stderr, "--"+flag) {
				t.Errorf("%s --%s= is not refused: %+v", name, flag, got)
			}
		}
		for flag := range strings.FieldsSeq(c.absent) {
			if got := with(flag); got.code != without.code || got.requests != without.requests {
				t.Errorf("%s --%s= does\n%+v, and without the flag\n%+v", name, flag, got, without)
			}
		}
		for flag := range strings.FieldsSeq(c.value) {
			if got := with(flag); got.code == cli.ExitUsage || got.requests == without.requests {
				t.Errorf("%s --%s= is refused, or counts as absent: %+v", name, flag, got)
			}
		}
		for i, arg := range args {
			if strings.HasPrefix(arg, "--") {
				continue
			}
			got := n.run(slices.Concat(command, args[:i], []string{""}, args[i+1:])...)
			if refused := got.code == cli.ExitUsage && got.requests == ""; refused == slices.Contains(c.emptyArgs, i) {
				t.Errorf("%s %s with argument %d empty: %+v", name, c.args, i, got)
			}
		}
	}
	if files, err := os.ReadDir("."); err != nil || len(files) > 0 {
		t.Errorf("the commands have left files: %v, %v", files, err)
	}
}

// An underscore stands for an empty argument.
func (n *refusingNode) runLine(line string) commandEffect {
	args := strings.Fields(line)
	for i := range args {
		args[i] = strings.TrimPrefix(args[i], "_")
	}
	return n.run(args...)
}

func TestEmptyPartsAndForgottenValues(t *testing.T) {
	n := newRefusingNode(t)
	for line, want := range map[string]string{
		"put k v --if-match _":                            "--if-match is empty: the command would have no condition. Give the version",
		"put k v --if-match 3 --if-match _":               "--if-match is empty",
		"put k v --if-match 3,":                           `--if-match ""`,
		"delete k --if-match ,":                           `--if-match ""`,
		"put k v --node ,":                                "--node",
		"put k v --node :8080":                            "want host:port",
		"bench --workload get,":                           "workload",
		"txn _":                                           "FILE is empty",
		"txn --add k=-1,":                                 "want min=N or max=N",
		"txn --add k=-1,min=":                             "want min=N or max=N",
		"txn --add k=-1,min=0,":                           "want min=N or max=N",
		"txn --if k@ --put k=v":                           "is not a number",
		"txn --if-lock name@ --put k=v":                   "is not a number",
		"txn --touch k=":                                  "want a duration",
		"txn --delete-range {a}/,end=":                    "end needs a value",
		"txn --delete-range {a}/,":                        "want one of",
		"lost 0-0 _ --yes":                                "ID is empty",
		"salvage missing _":                               "DIR is empty",
		"restore ARCHIVE --at latest --prefix _ --into a": "use --all-keys",

		// An empty prefix or bound would select more keys.
		"token create x --read _":             "use --read-all",
		"token create x --write a/ --write _": "use --write-all",
		"token create x --append _":           "use --append-all",
		"token create x --read a/ --read-all": "--read would not limit the token",
		"token create x --monitor --ttl 0s":   "without --ttl, the token does not expire",
		"list _":                              "For all keys, leave it out",
		"list --prefix _":                     "the prefix is empty",
		"count _":                             "the prefix is empty",
		"du _":                                "the prefix is empty",
		"export _":                            "the prefix is empty",
		"watch _":                             "the prefix is empty",
		"watch --key _":                       "is empty",
		"get --prefix _":                      `For all keys, use "ringkv list --values"`,
		"list a/ --end _":                     "no upper bound",

		// Without quotes, an empty variable leaves no argument.
		"import CSV --prefix --dry-run":                             "--prefix has no value, but is followed by the flag --dry-run",
		"put k v --content-encoding --if-absent":                    "the flag --if-absent",
		"put k v --content-type --if-match=3":                       "the flag --if-match",
		"txn --put k=v --idempotency-key --json":                    "the flag --json",
		"restore ARCHIVE --at latest --prefix a --into --overwrite": "the flag --overwrite",
		"token create x --write --monitor":                          "the flag --monitor",
		"query x --equal --column /total":                           "--equal has no value, but is followed by the flag --column",
		"import CSV --prefix --encoding utf-8":                      "--prefix has no value, but is followed by the flag --encoding",
		"list --start --reverse":                                    "the flag --reverse",
		"delete k --if-match":                                       "--if-match",
	} {
		if got := n.runLine(line); got.code != cli.ExitUsage || got.requests != "" || !strings.Contains(got.stderr, want) {
			t.Errorf("%s: %+v, want %q", line, got, want)
		}
	}
}

func TestFormsForAllKeys(t *testing.T) {
	n := newRefusingNode(t)
	for line, want := range map[string]string{
		"token create x --read-all --write-all": `"read_all":true,"write_all":true`,
		"token create x --read-all --write a/":  `"write":["a/"],"read_all":true`,
		"token create x --append-all":           `"append_all":true`,
		"list":                                  "GET /v1/kv?limit=500 ",
	} {
		if got := n.runLine(line); !strings.Contains(strings.ReplaceAll(got.requests, "keys_only=true&", ""), want) {
			t.Errorf("%s: %+v, want %q", line, got, want)
		}
	}
}
