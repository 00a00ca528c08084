package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/api/client/clienttest"
	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
)

// unitEnvironment returns the variables that systemd gives to a unit of deploy/systemd, with the settings of a node in dir.
func unitEnvironment(t *testing.T, unit, dir, settings string) []string {
	t.Helper()
	text, err := os.ReadFile("../../deploy/systemd/" + unit + ".service")
	if err != nil {
		t.Fatal(err)
	}
	if strings.Contains(string(text), "%d") {
		t.Errorf("%s uses %%d, which needs systemd 251", unit)
	}
	for name, content := range map[string]string{"ringkv.yaml": settings, "cluster.secret": "missing"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	env := []string{"CREDENTIALS_DIRECTORY=" + dir}
	for line := range strings.Lines(string(text)) {
		if variables, ok := strings.CutPrefix(line, "Environment="); ok {
			for _, v := range strings.Fields(variables) {
				env = append(env, strings.Replace(v, "/etc/ringkv", dir, 1))
			}
		}
	}
	return env
}

func TestUnitsFollowTheSettingsOfTheirNode(t *testing.T) {
	const bound = "http: 10.0.0.1:8080\n"
	for _, tt := range []struct {
		name, settings, variable string
		node, secret             string // the first address, and the last part of the path
	}{
		{"as installed", "", "", "127.0.0.1:8080", "cluster.secret"},
		{"one of several machines", bound, "", "10.0.0.1:8080", "cluster.secret"},
		{"all interfaces", "http: 0.0.0.0:9080", "", "127.0.0.1:9080", "cluster.secret"},
		{"without TLS", bound + "secret-file: \"\"\ninsecure: true", "", "10.0.0.1:8080", ""},
		{"another secret", bound + "secret-file: /etc/other.secret", "", "10.0.0.1:8080", "other.secret"},
		{"other nodes", bound + `secret-file: ""`, "RINGKV_NODES=db:1", "db:1", "cluster.secret"},
		{"other nodes, and no valid settings", "?", "RINGKV_NODES=db:1", "db:1", "cluster.secret"},
		{"the secret is turned off", bound, "RINGKV_SECRET_FILE=", "10.0.0.1:8080", ""},
		{"a token", bound, "RINGKV_TOKEN_FILE=archive.token", "10.0.0.1:8080", ""},
	} {
		for _, unit := range []string{"ringkv-archive", "ringkv-standby", "ringkv-vacuum"} {
			a := cli.App{Env: append(unitEnvironment(t, unit, t.TempDir(), tt.settings), tt.variable)}
			err := serve.FindLocalNode(&a)
			if _, secret := filepath.Split(a.SecretPath()); err != nil || a.Addrs()[0] != tt.node || secret != tt.secret {
				t.Errorf("%s, %s: %v with the secret %q, %v", tt.name, unit, a.Addrs(), a.SecretPath(), err)
			}
		}
	}
}

func TestCommandReachesTheNodeOfTheSettings(t *testing.T) {
	cluster := clienttest.New(1)
	defer cluster.Close()
	for settings, want := range map[string]string{
		"http: " + cluster.Nodes[0].Addr() + "\nsecret-file: \"\"": "created version",
		"htp: 10.0.0.1:8080": `unknown key "htp"`,
	} {
		var out strings.Builder
		env := unitEnvironment(t, "ringkv-vacuum", t.TempDir(), settings)
		a := &app{App: &cli.App{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out, Env: env}}
		if a.main([]string{"put", "k", "v"}); !strings.Contains(out.String(), want) {
			t.Errorf("with %q the output is %q, want %q", settings, out.String(), want)
		}
	}
}
