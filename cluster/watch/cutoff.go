package watch

import "time"

// cutOffLimit is how long a node may be cut off before its watchers are closed. Elections take less.
const cutOffLimit = 5 * time.Second

// severable is a Cluster whose node may lose contact with the other nodes. Its change logs then stand still without an error.
type severable interface {
	// CutOff returns an error if the node may miss changes that other nodes get. It does not block.
	CutOff() error
}

// checkCutOff returns the error of CutOff once it has lasted for cutOffLimit. The caller holds mu.
func (h *Hub) checkCutOff() error {
	var err error
	if s, ok := h.cluster.(severable); ok {
		err = s.CutOff()
	}
	switch {
	case err == nil:
		h.cutOffSince = time.Time{}
	case h.cutOffSince.IsZero():
		h.cutOffSince = time.Now()
	case time.Since(h.cutOffSince) >= cutOffLimit:
		return err
	}
	return nil
}
