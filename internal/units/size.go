package units

import "fmt"

// FormatBytes returns a size as people read it, in powers of 1,000 and rounded to two or three digits: "512 bytes", "1.5 kB", "300 MB".
func FormatBytes(bytes int64) string {
	if bytes < 1000 {
		return fmt.Sprintf("%d bytes", bytes)
	}
	n, prefixes := float64(bytes)/1000, "kMGTPE"
	for n >= 999.5 {
		n /= 1000
		prefixes = prefixes[1:]
	}
	if n < 9.95 {
		return fmt.Sprintf("%.1f %cB", n, prefixes[0])
	}
	return fmt.Sprintf("%.0f %cB", n, prefixes[0])
}
