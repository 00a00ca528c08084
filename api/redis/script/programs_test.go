package script_test

import (
	"flag"
	"math/rand/v2"
	"os"
	"strings"
	"testing"

	"github.com/ringkv/ringkv/internal/test/seed"
	"github.com/ringkv/ringkv/internal/test/tier"
)

var (
	seedOf       = seed.Flag("seed", "seed of TestRandomPrograms")
	programsFlag = flag.Int("programs", 10000, "programs of TestRandomPrograms")
)

// TestRandomPrograms compares the replies to generated programs with those of redis-server, byte for byte and with the texts of errors.
func TestRandomPrograms(t *testing.T) {
	tier.Long(t)
	ask := askBoth(t)
	prelude, template, _ := strings.Cut(readFile(t, "testdata/program.lua"), "$program")
	g := generator{rules: parseGrammar(readFile(t, "testdata/grammar.txt"))}
	completed, different := 0, 0
	for i := range *programsFlag {
		g.Rand = rand.New(rand.NewPCG(seedOf(t), uint64(i)))
		program := g.expand("$program"+template, place{depth: 4 + i%6, variadic: true})
		got, want := ask(prelude + program)
		if want[0] != '-' {
			completed++
		}
		if got == want {
			continue
		}
		t.Errorf("program %d:\n%s\n got %q\nwant %q", i, program, got, want)
		different++
		if different == 20 {
			t.FailNow()
		}
	}
	t.Logf("seed %d: %d programs, of which %d ran to their end and %d differ", seedOf(t), *programsFlag, completed, different)
	if completed < *programsFlag*9/10 {
		t.Error("more than a tenth of the programs end with an error, which hides what they have computed")
	}
}

func readFile(t testing.TB, path string) string {
	b, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// rule is a rule of testdata/grammar.txt.
type rule struct{ shallow, all []string }

func parseGrammar(text string) map[string]*rule {
	rules := map[string]*rule{}
	var r *rule
	for line := range strings.Lines(text) {
		switch content := strings.TrimSpace(line); line[0] {
		case '#', '\n':
		case '\t':
			r.all = append(r.all, strings.Split(content, " | ")...)
			if r.shallow == nil {
				r.shallow = r.all
			}
		default:
			r = new(rule)
			rules[content] = r
		}
	}
	return rules
}

type generator struct {
	*rand.Rand
	rules map[string]*rule
}

// place says what a part of a program may contain.
type place struct {
	depth            int // of further rules
	inLoop, variadic bool
}

func (g *generator) expand(template string, p place) string {
	parts := strings.Split(template, "$")
	for i := 1; i < len(parts); i++ {
		rest := strings.TrimLeft(parts[i], "abcdefghijklmnopqrstuvwxyz")
		parts[i] = g.symbol(strings.TrimSuffix(parts[i], rest), p) + rest
	}
	return strings.Join(parts, "")
}

func (g *generator) symbol(name string, p place) string {
	switch name {
	case "none":
		return ""
	case "nl":
		return "\n"
	case "stop":
		if p.inLoop && g.IntN(2) == 0 {
			return "break"
		}
		return ""
	case "dots":
		if p.variadic {
			return "..."
		}
		return "id(a, b)"
	case "loop":
		p.inLoop = true
		return g.symbol("block", p)
	case "fixed", "variadic": // the body of a function, which must not recurse for ever
		return g.expand("if spent() then return end $body", place{depth: p.depth, variadic: name == "variadic"})
	}
	choices := g.rules[name].all
	if p.depth <= 0 {
		choices = g.rules[name].shallow
	}
	p.depth--
	return g.expand(choices[g.IntN(len(choices))], p)
}
