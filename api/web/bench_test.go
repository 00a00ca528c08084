package web_test

import (
	"testing"

	"github.com/ringkv/ringkv/internal/test/browser"
)

// drawing draws a view into an empty element, with its layout, and returns the milliseconds. The copy of the ring's data makes the page
// calculate everything again.
const drawing = `(async () => {
	const [{ patch }, { now }, { ring }, { feeds }] = await Promise.all(["dom.js", "views/now.js", "views/ring.js", "feeds.js"].map(name => import("/ui/" + name)));
	const times = {};
	for (const view of [now, ring]) {
		const root = document.createElement("main");
		document.body.append(root);
		feeds.ring.data = structuredClone(feeds.ring.data);
		const start = performance.now();
		patch(root, view.draw());
		root.getBoundingClientRect();
		times[view.title] = performance.now() - start;
		root.remove();
	}
	return times;
})()`

// BenchmarkDraw measures how long the views of 100 nodes and 1,024 partitions take to draw.
//
// On two cores of an AMD EPYC, the view Now takes 31 ms, and Ring 39 ms.
func BenchmarkDraw(b *testing.B) {
	_, url := start(b, "big")
	tab := browser.New(b).Open(b, url+"/ui/#now", browser.Look{Width: 1400, Height: 900})
	tab.UntilText("n47 is slow")
	tab.UntilText("99 others")
	sums := map[string]float64{}
	n := 0
	for b.Loop() {
		for view, ms := range browser.Eval[map[string]float64](tab, drawing) {
			sums[view] += ms
		}
		n++
	}
	for view, ms := range sums {
		b.ReportMetric(ms/float64(n), "ms/"+view)
	}
}
