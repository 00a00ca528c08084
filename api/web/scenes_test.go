package web_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/ringkv/ringkv/api"
	"github.com/ringkv/ringkv/ring"
)

type object = map[string]any

// scenes are the states of invented clusters, by name.
func scenes() map[string]func() scene {
	return map[string]func() scene{
		"ok": func() scene { return newScene(6, 3, 64) }, "three": func() scene { return newScene(3, 0, 64) },
		"trouble": trouble, "outage": outage, "big": big, "joining": joining, "guest": guest, "groups": groups,
		"indexes": indexes,
	}
}

// newScene returns a cluster in which all is well.
func newScene(nodes, zones, partitions int) scene {
	s := scene{partitions: partitions, down: map[string]time.Time{}}
	var members []ring.Member
	for i := range nodes {
		n := api.Node{ID: fmt.Sprint(i + 1), Name: fmt.Sprintf("n%d", i+1), State: api.NodeActive, Alive: true, HTTP: fmt.Sprintf("10.4.0.%d:8080", 11+i), Weight: 1, Build: "1.4.0"}
		if zones > 0 {
			n.Zone = string(rune('a' + i%zones))
		}
		s.nodes = append(s.nodes, n)
		members = append(members, ring.Member{ID: ring.NodeID(i + 1), Zone: n.Zone, Weight: 1})
	}
	s.place(members)
	summary := "Every partition has 3 replicas. Any one node can fail and all keys stay available."
	if zones > 1 {
		summary = "Every partition has 3 replicas in several zones. A whole zone can fail and all keys stay available."
	}
	s.health = object{"state": "ok", "summary": "All is well.", "effect": summary, "problems": []object{}, "checks": s.checks(nil)}
	s.stats = s.figures(nil)
	s.hot = s.hotSpots()
	return s
}

func (s *scene) place(members []ring.Member) {
	placement, err := ring.Place(s.partitions, 3, members, s.placement)
	if err != nil {
		panic(err)
	}
	s.placement = placement
	s.count()
}

// count sets the numbers of replicas and leaders of all nodes.
func (s *scene) count() {
	for i := range s.nodes {
		s.nodes[i].Replicas, s.nodes[i].Leaders = 0, 0
	}
	for _, p := range s.ring().Partitions {
		for _, name := range p.Replicas {
			if _, down := s.down[name]; !down {
				s.node(name).Replicas++
			}
		}
		if p.Leader != "" {
			s.node(p.Leader).Leaders++
		}
	}
}

func (s *scene) node(name string) *api.Node {
	return &s.nodes[slices.IndexFunc(s.nodes, func(n api.Node) bool { return n.Name == name })]
}

func (s *scene) fail(since time.Time, names ...string) {
	for _, name := range names {
		s.down[name], s.node(name).Alive = since, false
	}
	s.count()
}

// checks returns all checks; other has those that did not pass, as {state, summary}.
func (s *scene) checks(other map[string][2]string) []object {
	leaders, replicas := fmt.Sprintf("%d of %d partitions", s.partitions, s.partitions), fmt.Sprintf("%d of %d", 3*s.partitions, 3*s.partitions)
	var out []object
	for _, c := range [][2]string{
		{"leaders", leaders}, {"nodes", fmt.Sprintf("%d of %d answer", len(s.nodes)-len(s.down), len(s.nodes))}, {"replicas", replicas}, {"disk_space", "least free: n1, 57 GB"}, {"fsync", "slowest: n2, 2.3 ms"}, {"refused_writes", "none in the last hour"},
		{"replica_check", "all equal"}, {"certificates", "valid for 71 days"}, {"versions", "all 1.4.0"},
	} {
		state := "ok"
		if o, ok := other[c[0]]; ok {
			state, c[1] = o[0], o[1]
		}
		out = append(out, object{"code": c[0], "state": state, "summary": c[1]})
	}
	return out
}

const steps = 90

// bend changes a value of a node's statistics at a step.
type bend func(node, column string, step int, value float64) float64

// figures returns 15 minutes of statistics: a level with noise, changed by b.
func (s *scene) figures(b bend) object {
	random := rand.New(rand.NewPCG(1, 2))
	levels := []struct {
		name         string
		level, noise float64
	}{{"requests", 3070, .1}, {"errors", 0, 0}, {"p50_ms", .9, .12}, {"p99_ms", 6.4, .3}, {"fsync_p99_ms", 2.1, .25}}
	all, nodes := object{}, []object{}
	sums := map[string][]float64{}
	for _, n := range s.nodes {
		if _, down := s.down[n.Name]; down {
			nodes = append(nodes, object{"name": n.Name, "answers": false})
			continue
		}
		row := object{"name": n.Name, "answers": true, "disk_free_bytes": 57e9 + float64(len(nodes)%7)*1e9, "data_bytes": float64(n.Replicas) * 409e6}
		for _, l := range levels {
			values, wave := make([]float64, steps), 0.0
			if sums[l.name] == nil {
				sums[l.name] = make([]float64, steps)
			}
			for i := range values {
				wave = wave*.72 + (random.Float64()-.5)*l.noise
				values[i] = l.level * (1 + wave + .03*math.Sin(float64(i)/14))
				if b != nil {
					values[i] = b(n.Name, l.name, i, values[i])
				}
				sums[l.name][i] += values[i]
			}
			row[l.name] = inSteps(l.name, values)
		}
		nodes = append(nodes, row)
	}
	answering := float64(len(s.nodes) - len(s.down))
	for _, l := range levels[2:] {
		for i := range sums[l.name] {
			sums[l.name][i] /= answering
		}
	}
	for name, values := range sums {
		all[name] = inSteps(name, values)
	}
	return object{"step_ms": 10_000, "end": time.Now().Format(time.RFC3339), "nodes": nodes, "all": all}
}

// inSteps turns numbers a second into those of a step.
func inSteps(column string, values []float64) []float64 {
	if column != "requests" && column != "errors" {
		return values
	}
	out := make([]float64, len(values))
	for i, v := range values {
		out[i] = math.Round(v * 10)
	}
	return out
}

// trouble: n3 is down, and its replicas are being rebuilt on n6.
func trouble() scene {
	s := newScene(6, 3, 64)
	since := time.Now().Add(-402 * time.Second)
	moved := 0
	names := func(ids []ring.NodeID) (out []string) {
		for _, n := range ids {
			out = append(out, s.nodes[n-1].Name)
		}
		return out
	}
	for id, replicas := range s.placement.Replicas {
		i := slices.Index(replicas, 3)
		if i < 0 {
			continue
		}
		copied := slices.Delete(slices.Clone(replicas), i, i+1)
		s.placement.Replicas[id] = append(copied, 6)
		if moved++; moved > 11 {
			share := []float64{.98, .61, .38, .12}
			m := object{"partition": id, "from": names(replicas), "to": names(s.placement.Replicas[id]), "step": "queued", "to_node": "n6", "bytes_done": 0, "bytes": 409e6, "bytes_per_second": 0}
			if k := moved - 12; k < len(share) {
				m["step"], m["bytes_done"], m["bytes_per_second"], m["seconds_left"] = "copying", share[k]*409e6, 12e6, math.Ceil((1-share[k])*34)
			} else {
				m["waits_for"] = "other raft snapshots to n6"
			}
			s.moves = append(s.moves, m)
		}
	}
	s.fail(since, "n3")
	s.node("n6").Replicas -= len(s.moves) // they are not there yet
	s.health = object{
		"state": "warning", "summary": "n3 is down. All keys are available and no data is lost.",
		"effect": "Its replicas are being rebuilt on other nodes: 21 are to come, about 3 minutes left.",
		"problems": []object{{
			"code": "node_down", "state": "warning", "subject": "n3", "since": since.Format(time.RFC3339),
			"summary": "n3 is down. All keys are available and no data is lost.", "effect": "Its replicas are being rebuilt on other nodes: 21 are to come, about 3 minutes left.",
			"steps": []object{
				{"text": "Don't stop another node yet. 21 partitions have only 2 replicas left and need all of them."},
				{"text": "Find out why n3 stopped. It was last seen 7 minutes ago at 10.4.0.13:8080. Once started, it rejoins by itself."},
				{"text": "If it won't come back, remove it.", "action": "remove n3"},
			},
		}},
		"checks": s.checks(map[string][2]string{"nodes": {"warning", "5 of 6 answer"}, "replicas": {"warning", "171 of 192"}}),
	}
	s.stats = s.figures(func(_, column string, step int, v float64) float64 {
		switch {
		case step < 50:
		case column == "errors" && step < 52:
			return 140
		case column == "p99_ms" && step < 54:
			return v * 9
		case column != "errors":
			return v * 1.2
		}
		return v
	})
	return s
}

// outage: n1 and n3 are down, and partitions that both had a replica of have no leader.
func outage() scene {
	s := newScene(6, 3, 64)
	since := time.Now().Add(-100 * time.Second)
	s.fail(since, "n1", "n3")
	unled := 0
	for _, p := range s.ring().Partitions {
		if p.Leader == "" {
			unled++
		}
	}
	summary := fmt.Sprintf("%d of 64 partitions are unavailable because n1 and n3 are down.", unled)
	effect := "About 22 % of all keys can't be read or written. No data is lost if the disks of n1 and n3 are intact."
	s.health = object{
		"state": "outage", "summary": summary, "effect": effect,
		"problems": []object{
			{"code": "no_quorum", "state": "outage", "since": since.Format(time.RFC3339), "summary": summary, "effect": effect, "steps": []object{
				{"text": "Start n1 or n3. Either one makes all keys available within seconds."},
				{"text": "Don't remove them or wipe their disks. The newest writes may be only there."},
				{"text": "If their disks are lost for good, follow \"Majority lost\" in docs/troubleshooting.md."},
			}},
			{"code": "node_down", "state": "warning", "since": since.Format(time.RFC3339), "summary": "n1 and n3 are down.", "effect": "64 replicas are missing until they are back.", "steps": []object{{"text": "Find out why n1 and n3 stopped. Once started, they rejoin by themselves."}}},
		},
		"checks": s.checks(map[string][2]string{"leaders": {"outage", fmt.Sprintf("%d of 64 partitions", 64-unled)}, "nodes": {"warning", "4 of 6 answer"}, "replicas": {"warning", "128 of 192"}, "refused_writes": {"warning", "61200 in the last minute"}}),
	}
	s.stats = s.figures(func(_, column string, step int, v float64) float64 {
		switch {
		case step < 80:
		case column == "errors":
			return 780
		case column == "p99_ms":
			return v * 5
		}
		return v
	})
	return s
}

// big: 100 nodes and 1,024 partitions; n47 is slow.
func big() scene {
	s := newScene(100, 3, 1024)
	since := time.Now().Add(-320 * time.Second).Format(time.RFC3339)
	summary, effect := "n47 is slow: its fsyncs take 100 times as long as usual, up to 239 ms.", "Writes to the 10 partitions that it leads may wait for its disk. No data is at risk."
	s.health = object{
		"state": "warning", "summary": summary, "effect": effect,
		"problems": []object{{"code": "slow_fsync", "state": "warning", "subject": "n47", "since": since, "summary": summary, "effect": effect, "steps": []object{
			{"text": "Drain n47. Its leaders move within seconds, its replicas later.", "action": "drain n47"},
			{"text": "Look at its disk, and at what else uses it. The machine is 10.4.0.57:8080."},
		}}},
		"checks": s.checks(map[string][2]string{"fsync": {"warning", "n47: 239 ms"}}),
	}
	s.stats = s.figures(func(node, column string, step int, v float64) float64 {
		if node != "n47" || step < 58 {
			return v
		}
		return v * map[string]float64{"requests": .4, "errors": 1, "p50_ms": 4, "p99_ms": 62, "fsync_p99_ms": 112}[column]
	})
	return s
}

// joining: n7 has just joined and gets its replicas.
func joining() scene {
	s := newScene(6, 3, 64)
	before := slices.Clone(s.placement.Replicas)
	var members []ring.Member
	s.nodes = append(s.nodes, api.Node{ID: "7", Name: "n7", State: api.NodeJoining, Alive: true, HTTP: "10.4.0.17:8080", Zone: "b", Weight: 1})
	for i, n := range s.nodes {
		members = append(members, ring.Member{ID: ring.NodeID(i + 1), Zone: n.Zone, Weight: 1})
	}
	s.place(members)
	for id, replicas := range s.placement.Replicas {
		if slices.Contains(replicas, 7) && !slices.Contains(before[id], 7) {
			s.moves = append(s.moves, object{"partition": id, "from": []string{"n2"}, "to": []string{"n2", "n7"}, "step": "copying", "to_node": "n7", "bytes_done": 100e6, "bytes": 409e6, "bytes_per_second": 5e6, "seconds_left": 60})
		}
	}
	s.stats = s.figures(nil)
	return s
}

// guest: access control is on, and the caller may read two prefixes and write one.
func guest() scene {
	s := newScene(3, 0, 64)
	s.self = &api.Token{ID: "7", Name: "shop", Read: []string{"stock/", "order/"}, Write: []string{"order/"}}
	return s
}

func (s *scene) hotSpots() object {
	random := rand.New(rand.NewPCG(3, 4))
	partitions := make([]object, s.partitions)
	for i := range partitions {
		partitions[i] = object{"id": i, "requests_per_second": 80 + 170*random.Float64(), "keys": 198_412, "bytes": 300e6 + 190e6*random.Float64()}
	}
	for id, load := range map[int]float64{34: 6210, 38: 1140, 42: 905} {
		partitions[id]["requests_per_second"] = load
	}
	for id, size := range map[int]float64{21: 1920e6, 6: 1180e6, 36: 930e6} {
		partitions[id]["bytes"] = size
	}
	return object{
		"partitions": partitions,
		"clients": []api.ClientLoad{
			{Name: "shop", Share: 0.61, RequestsPerSecond: 12_400, KeysPerSecond: 14_900, BytesPerSecond: 5.1e6},
			{Name: "crawler", Share: 0.38, RequestsPerSecond: 84, KeysPerSecond: 84_000, BytesPerSecond: 2.2e6},
			{Name: "operator@2001:db8:85a3::8a2e:370:7334", Share: 0.01, RequestsPerSecond: 0.4, KeysPerSecond: 0.4, BytesPerSecond: 90},
		},
		"keys":         []object{{"key": "acct/fees", "conflicts_per_minute": 212, "wait_p99_ms": 48}, {"key": "seq/invoice", "conflicts_per_minute": 74, "wait_p99_ms": 21}, {"key": "stock/sku-8841", "requests_per_second": 5904, "conflicts_per_minute": 31, "wait_p99_ms": 9}, {"key_b64": "/wABY2FjaGU=", "requests_per_second": 310}},
		"locks":        []object{{"name": "ledger-close", "owner": "worker-7", "ttl_ms": 21_000, "waiting": 6}, {"name": "payout/2026-12-20", "owner": "pay-2", "ttl_ms": 8000, "waiting": 1}, {"name": "nightly-report", "owner": "cron-1", "ttl_ms": 3_240_000, "waiting": 0}},
		"transactions": []object{{"id": "0c81r2f7k3m9p1t5", "age_ms": 4200, "waits_for": "acct/fees"}, {"id": "0c81qvk3b8d2f6h0", "age_ms": 1600, "waits_for": "acct/fees", "blocked_by": "0c81r2f7k3m9p1t5"}},
	}
}
