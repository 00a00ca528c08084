package main

import (
	"strings"
	"testing"
	"testing/fstest"
)

// treeOf returns a repository with the given files. Each imports the packages tier and helper.
func treeOf(files map[string]string) fstest.MapFS {
	const head = `package p; import ("` + module + `internal/test/tier"; "` + module + `internal/helper"); `
	tree := fstest.MapFS{}
	for file, source := range files {
		tree[file] = &fstest.MapFile{Data: []byte(head + source)}
	}
	return tree
}

func TestSelectionOfTheLongTier(t *testing.T) {
	const both = "./a TestQuick\n./a TestX\n"
	for _, c := range []struct{ name, test, other, helper, want string }{
		{name: "a long test", test: "tier.Long(t)", want: "./a TestX\n"},
		{name: "a long subtest", test: `t.Run("x", func(t *testing.T) { tier.Long(t) })`, want: "./a TestX\n"},
		{name: "two sizes", test: "run(tier.Pick[int](1, 2))", want: "./a TestX\n"},
		{name: "a test of the search", test: "tier.Search(t)"},
		{name: "a function of another package with the same name", test: "rand.Pick(1, 2)"},
		{name: "through functions", test: "outer()", other: "func outer() { inner() }; func inner() { outer(); tier.IsLong() }", want: "./a TestX\n"},
		{name: "through a method", test: "w.play()", other: "func (w *world) play() { tier.IsLong() }", want: "./a TestX\n"},
		{name: "through variables", test: "run(keys)", other: "var (runs = tier.Pick(1, 2); keys = 2 * runs)", want: "./a TestX\n"},
		{name: "an unused helper", other: "func size() int { return tier.Pick(1, 2) }"},
		{name: "through another package", test: "helper.New().Size()", helper: "func (H) Size() int { return tier.Pick(1, 2) }", want: "./a TestX\n"},
		{name: "a package that has one size", test: "helper.New()", helper: "func New() { tier.Search(t) }"},
		{name: "through TestMain", other: "func TestMain(m *testing.M) { runs = tier.Pick(1, 2) }", want: both},
		{name: "through init", other: "func init() { runs = tier.Pick(1, 2) }", want: both},
		{name: "a fuzz target", other: "func FuzzX(f *testing.F) { tier.Long(f) }", want: "./a FuzzX\n"},
	} {
		t.Run(c.name, func(t *testing.T) {
			var out strings.Builder
			err := printLong(&out, treeOf(map[string]string{
				"a/a_test.go":                "func TestQuick(t *testing.T) {}; func TestX(t *testing.T) {" + c.test + "}",
				"a/other_test.go":            c.other,
				"b/b_test.go":                "func TestX(t *testing.T) { outer() }",
				"internal/helper/helper.go":  c.helper,
				"internal/test/tier/tier.go": "func Search(t testing.TB) { IsLong() }; func IsLong() {}",
			}))
			if err != nil || out.String() != c.want {
				t.Errorf("printed %q, %v; want %q", &out, err, c.want)
			}
		})
	}
}

func TestSelectionOfRacedTests(t *testing.T) {
	var out strings.Builder
	err := printRaced(&out, treeOf(map[string]string{
		"a/a_test.go": `func TestRaced(t *testing.T) {}
			func FuzzRaced(f *testing.F) {}
			func TestAlsoInAPlainPackage(t *testing.T) {}
			func TestSkippedInB(t *testing.T) {}
			func TestShrunk(t *testing.T) { size() }
			func size() { tier.DetectsRaces() }`,
		"b/b_test.go":     "func TestRaced(t *testing.T) {}; func TestSkippedInB(t *testing.T) { tier.NoRace(t) }",
		"plain/p_test.go": "func TestAlsoInAPlainPackage(t *testing.T) {}; func TestPlain(t *testing.T) {}",
	}), []string{module + "a", module + "b"})
	if want := "^(FuzzRaced|TestRaced)$\n"; err != nil || out.String() != want {
		t.Errorf("printed %q, %v; want %q", &out, err, want)
	}
}
