package layout

// Mode says whether a partition serves clients. Each partition refuses by its own. If several reasons hold, the highest counts.
type Mode uint32

// The modes.
const (
	Serving   Mode = iota
	Suspended      // until an operator resumes the cluster
	Restoring      // it has only a part of a backup
	Standby        // from its begin until it is promoted, or completely undone
)

// Mode returns the mode of the partition.
func (m *Meta) Mode() Mode {
	switch {
	case m.Restore.Loading && m.Restore.Standby:
		return Standby
	case m.Restore.Loading:
		return Restoring
	case Suspends(m.Suspension):
		return Suspended
	}
	return Serving
}

// Suspends reports whether an epoch is that of a suspension. Odd epochs suspend a partition, and even ones resume it.
func Suspends(epoch uint64) bool { return epoch%2 == 1 }
