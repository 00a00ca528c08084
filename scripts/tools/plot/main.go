// Command plot draws the table orders or scale of scripts/compare-etcd.sh, which its argument names, as SVG on standard output. Standard
// input is CSV with the system, the load, the number of clients or nodes, and the rate of each point. It is a module of its own, so that
// the tests of the load generator need no plotting library.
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
	"gonum.org/v1/plot/vg/draw"
)

type curve struct {
	system, load string
	points       plotter.XYs
}

func main() {
	write := map[string]func(io.Writer, []curve) error{"orders": writeOrders, "scale": writeScale}[os.Args[len(os.Args)-1]]
	if write == nil {
		log.Fatal("usage: plot orders|scale <POINTS >SVG")
	}
	plot.DefaultFont.Variant = "Sans"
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
		x, badX := strconv.ParseFloat(row[2], 64)
		rate, badRate := strconv.ParseFloat(row[3], 64)
		err = cmp.Or(err, badX, badRate)
		i := slices.IndexFunc(curves, func(c curve) bool { return c.system == row[0] && c.load == row[1] })
		if i < 0 {
			i = len(curves)
			curves = append(curves, curve{system: row[0], load: row[1]})
		}
		curves[i].points = append(curves[i].points, plotter.XY{X: x, Y: rate})
	}
	return curves, err
}

// newPlot returns an empty plot with its legend at the top left.
func newPlot(x, y string) *plot.Plot {
	p := plot.New()
	p.X.Label.Text, p.Y.Label.Text = x, y
	p.Legend.Top, p.Legend.Left = true, true
	grid := plotter.NewGrid()
	grid.Vertical.Color, grid.Horizontal.Color = nil, color.Gray{Y: 225}
	p.Add(grid)
	return p
}

// addTo draws c in the colour of its system.
func (c curve) addTo(p *plot.Plot) (*plotter.Line, *plotter.Scatter, error) {
	line, marks, err := plotter.NewLinePoints(c.points)
	if err != nil {
		return nil, nil, err
	}
	line.Color, marks.Shape = color.RGBA{G: 114, B: 178, A: 255}, draw.CircleGlyph{}
	if c.system == "etcd" {
		line.Color, marks.Shape = color.RGBA{R: 213, G: 94, A: 255}, draw.BoxGlyph{}
	}
	line.Width, marks.Color = 1.5, line.Color
	p.Add(line, marks)
	return line, marks, nil
}

// ticks returns a tick for each point.
func (c curve) ticks() (ticks plot.ConstantTicks) {
	for _, point := range c.points {
		ticks = append(ticks, plot.Tick{Value: point.X, Label: strconv.Itoa(int(point.X))})
	}
	return ticks
}
