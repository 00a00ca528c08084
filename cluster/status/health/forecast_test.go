package health

import (
	"testing"
	"time"
)

func TestForecastReachesAsFarAsItsMeasurement(t *testing.T) {
	const free = "Free space on the disk of n1, or enlarge it. No restart is needed. \"ringkv du\" shows the largest prefixes."
	for name, tt := range map[string]struct {
		figures    Figures
		pace, step string // "": no problem
	}{
		"ten minutes, full in 8 hours": {figures: Figures{DiskTrend: 10 * time.Minute, DiskFullIn: 8 * time.Hour}},
		"an hour, full in 4 days":      {figures: Figures{DiskTrend: time.Hour, DiskFullIn: 96 * time.Hour}},
		"ten minutes, full in an hour": {
			Figures{DiskTrend: 10 * time.Minute, DiskFullIn: time.Hour, DiskUsed: 13e9, DataGrowth: 12e9}, "the pace of the last 10 minutes", free,
		},
		"other files": {
			Figures{DiskTrend: time.Hour, DiskFullIn: 49 * time.Hour, DiskUsed: 16e8, DataGrowth: 6e5}, "the pace of the last hour",
			"Look for other files that grow on that disk. It lost 1.6 GB in that time, but the data of n1 grew by only 600 kB.",
		},
	} {
		tt.figures.DiskFree = 79e9
		check, problems := checkDisks(&Facts{Nodes: []Node{{Name: "n1", Figures: &tt.figures}, {Name: "n2", Figures: &Figures{DiskFree: 70e9}}}})
		if tt.pace == "" {
			if len(problems) > 0 || check.Summary != "least free: n2, 70 GB" {
				t.Errorf("%s: check %q, problems %+v", name, check.Summary, problems)
			}
			continue
		}
		effect := "That is at " + tt.pace + ": 79 GB are free. Clients are not affected yet."
		if len(problems) != 1 || problems[0].Effect != effect || problems[0].Steps[0].Text != tt.step {
			t.Errorf("%s: %+v", name, problems)
		}
	}
}
