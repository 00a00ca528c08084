// Command plot draws committed orders a second against clients, as SVG on standard output. Standard input is CSV with the system, the
// articles, the clients and the rate of each point. scripts/compare-etcd.sh calls it. It is a module of its own, so that the tests of the
// load generator need no plotting library.
package main

import (
	"cmp"
	"encoding/csv"
	"image/color"
	"io"
	"log"
	"os"
	"slices"
	"strconv"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
)

type curve struct {
	system, articles string
	points           plotter.XYs
}

func main() {
	curves, err := read(os.Stdin)
	if err == nil {
		err = write(os.Stdout, curves)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func read(in io.Reader) (curves []curve, err error) {
	r := csv.NewReader(in)
	r.FieldsPerRecord = 4
	rows, err := r.ReadAll()
	for _, row := range rows {
		clients, badClients := strconv.ParseFloat(row[2], 64)
		rate, badRate := strconv.ParseFloat(row[3], 64)
		err = cmp.Or(err, badClients, badRate)
		i := slices.IndexFunc(curves, func(c curve) bool { return c.system == row[0] && c.articles == row[1] })
		if i < 0 {
			i = len(curves)
			curves = append(curves, curve{system: row[0], articles: row[1]})
		}
		curves[i].points = append(curves[i].points, plotter.XY{X: clients, Y: rate})
	}
	return curves, err
}

func write(out io.Writer, curves []curve) error {
	plot.DefaultFont.Variant = "Sans"
	p := plot.New()
	p.X.Label.Text, p.Y.Label.Text = "clients", "committed orders a second"
	p.X.Scale = plot.LogScale{}
	p.Legend.Top, p.Legend.Left = true, true
	p.Legend.ThumbnailWidth = 36
	grid := plotter.NewGrid()
	grid.Vertical.Color, grid.Horizontal.Color = nil, color.Gray{Y: 225}
	p.Add(grid)
	for _, c := range slices.Backward(curves) {
		if err := c.addTo(p); err != nil {
			return err
		}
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

func (c curve) addTo(p *plot.Plot) error {
	line, marks, err := plotter.NewLinePoints(c.points)
	if err != nil {
		return err
	}
	name := c.system
	line.Color, marks.Shape = color.RGBA{G: 114, B: 178, A: 255}, draw.CircleGlyph{}
	if c.system == "etcd" {
		name = "etcd (compare-and-swap)"
		line.Color, marks.Shape = color.RGBA{R: 213, G: 94, A: 255}, draw.BoxGlyph{}
	}
	if c.articles != "one article" {
		line.Dashes = []vg.Length{4, 3}
	}
	line.Width, marks.Color = 1.5, line.Color
	p.Add(line, marks)
	p.Legend.Add(name+", "+c.articles, line, marks)
	var ticks plot.ConstantTicks // all curves have the same
	for _, point := range c.points {
		ticks = append(ticks, plot.Tick{Value: point.X, Label: strconv.Itoa(int(point.X))})
	}
	p.X.Tick.Marker = ticks
	return nil
}
