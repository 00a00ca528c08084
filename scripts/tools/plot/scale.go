package main

import (
	"errors"
	"image/color"
	"io"
	"slices"

	"gonum.org/v1/plot"
	"gonum.org/v1/plot/plotter"
	"gonum.org/v1/plot/vg"
	"gonum.org/v1/plot/vg/draw"
	"gonum.org/v1/plot/vg/vgsvg"
)

// writeScale draws operations a second against nodes, with a panel for each load.
func writeScale(out io.Writer, curves []curve) error {
	var panels []*plot.Plot
	for _, c := range curves {
		i := slices.IndexFunc(panels, func(p *plot.Plot) bool { return p.Title.Text == c.load })
		if i < 0 {
			i, panels = len(panels), append(panels, newPlot("nodes", ""))
			panels[i].Title.Text = c.load
		}
		if err := c.addToPanel(panels[i], i == 0); err != nil {
			return err
		}
	}
	if len(panels) == 0 {
		return errors.New("no points")
	}
	panels[0].Y.Label.Text = "operations a second"
	svg := vgsvg.New(vg.Length(len(panels))*190, 230)
	canvas := draw.New(svg)
	canvas.SetColor(color.White) // also between the panels, for pages with a dark theme
	canvas.Fill(canvas.Path())
	tiles := plot.Align([][]*plot.Plot{panels}, draw.Tiles{Rows: 1, Cols: len(panels), PadX: 8, PadRight: 4}, canvas)
	for i, p := range panels {
		p.Draw(tiles[0][i])
	}
	_, err := svg.WriteTo(out)
	return err
}

// addToPanel draws c. If it has several points, a dashed line shows the rate in proportion to its nodes.
func (c curve) addToPanel(p *plot.Plot, withLegend bool) error {
	_, marks, err := c.addTo(p)
	if err != nil {
		return err
	}
	p.Y.Min = 0
	if withLegend {
		p.Legend.Add(c.system, marks)
	}
	if len(c.points) == 1 {
		return nil
	}
	first, last := c.points[0], c.points[len(c.points)-1]
	ideal, err := plotter.NewLine(plotter.XYs{first, {X: last.X, Y: first.Y * last.X / first.X}})
	if err != nil {
		return err
	}
	ideal.Color, ideal.Dashes = color.Gray{Y: 130}, []vg.Length{4, 3}
	p.Add(ideal)
	p.X.Tick.Marker = c.ticks()
	return nil
}
