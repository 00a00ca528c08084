package main

import (
	"io"
	"slices"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/vg"
)

// writeOrders draws committed orders a second against clients.
func writeOrders(out io.Writer, curves []curve) error {
	p := newPlot("clients", "committed orders a second")
	p.X.Scale, p.Legend.ThumbnailWidth = plot.LogScale{}, 36
	for _, c := range slices.Backward(curves) {
		line, marks, err := c.addTo(p)
		if err != nil {
			return err
		}
		if c.load != "one article" {
			line.Dashes = []vg.Length{4, 3}
		}
		name := c.system
		if name == "etcd" {
			name = "etcd (compare-and-swap)"
		}
		p.Legend.Add(name+", "+c.load, line, marks)
		p.X.Tick.Marker = c.ticks() // all curves have the same
	}
	p.X.Max *= 1.2 // room for the last label
	p.Y.Min = 0
	p.Y.Max *= 1.25 // room for the legend
	svg, err := p.WriterTo(540, 300, "svg")
	if err == nil {
		_, err = svg.WriteTo(out)
	}
	return err
}
