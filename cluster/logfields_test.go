package cluster

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"strings"
	"testing"
)

// A store of JSON logs gives each field one type, and drops lines that have another.
func TestLogFieldsHaveOneType(t *testing.T) {
	t.Parallel()
	inVirtualTime(t, func(t *testing.T) {
		m := newMachines(t)
		log := &nodeLog{}
		first, second := m.node("n1", 1), m.node("n2", 2, 1)
		first.Logger = slog.New(slog.NewJSONHandler(log, &slog.HandlerOptions{Level: slog.LevelDebug}))
		second.Logger, second.Partitions = first.Logger, 2
		m.run(first)
		n2 := m.run(second)
		m.wait("all lines", func() bool { return log.contains("has all of its replicas") && log.contains("--partitions is ignored") })
		m.must("close", n2.Close())
		m.wait("a lost stream", func() bool { return log.contains("no stream to a peer") })

		types := map[string]string{"level": "string", "node": "string", "node_id": "float64"}
		for line := range strings.Lines(log.String()) {
			var fields map[string]any
			m.must(line, json.Unmarshal([]byte(line), &fields))
			for name, value := range fields {
				got := fmt.Sprintf("%T", value)
				if want, ok := types[name]; ok && got != want {
					t.Errorf("%s is a %s elsewhere: %s", name, want, line)
					continue
				}
				types[name] = got
			}
		}
	})
}
