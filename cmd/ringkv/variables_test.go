package main

import (
	"maps"
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"github.com/ringkv/ringkv/cmd/ringkv/cli"
	"github.com/ringkv/ringkv/cmd/ringkv/serve"
)

// Users export these variables in the shell in which they also run ringkv.
func TestVariablesOfComposeAreKnown(t *testing.T) {
	files, err := filepath.Glob("../../docker-compose*.yml")
	if err != nil || len(files) == 0 {
		t.Fatalf("files %v, %v", files, err)
	}
	var a cli.App
	for _, file := range append(files, "../../Dockerfile", "../../docs/install.md", "../../docs/kubernetes.md") {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		for _, name := range regexp.MustCompile(`RINGKV_\w+`).FindAllString(string(text), -1) {
			a.Env = append(a.Env, name+"=x")
		}
	}
	for name := range a.UnknownVariables(serve.FlagNames()) {
		t.Errorf("%s is unknown", name)
	}
}

func TestNearestVariable(t *testing.T) {
	for name, want := range map[string]string{
		"RINGKV_DATADIR":         "RINGKV_DATA_DIR",
		"RINGKV_NODE":            "RINGKV_NODES",
		"RINGKV_GOSIP":           "RINGKV_GOSSIP",
		"RINGKV_MAX_VALUE_BYTE":  "RINGKV_MAX_VALUE_BYTES",
		"RINGKV_PARTITION_COUNT": "RINGKV_PARTITIONS",
	} {
		a := cli.App{Env: []string{name + "=x"}}
		if got := maps.Collect(a.UnknownVariables(serve.FlagNames()))[name]; got != want {
			t.Errorf("%s: %s, want %s", name, got, want)
		}
	}
}
