package meta

import (
	"encoding/json"
	"fmt"
	"slices"

	"github.com/ringkv/ringkv/internal/feature"
	"github.com/ringkv/ringkv/ring"
)

// More keys of the metadata partition.
const (
	// UpgradeKey is the key of the Upgrade.
	UpgradeKey = "upgrade"
	// UpgradeWaitKey exists while the cluster waits before it raises its feature level. Its TTL is the remaining time.
	UpgradeWaitKey = "upgrade/wait"
)

// Upgrade holds the cluster's feature level and the builds of its members. Like State, it is immutable.
type Upgrade struct {
	Level  feature.Level `json:"level"`
	Hold   bool          `json:"hold,omitempty"` // an operator has forbidden to raise the level
	Next   feature.Level `json:"next,omitempty"` // the level after the current wait; 0: no wait
	Builds []Build       `json:"builds,omitempty"`
}

// Build is the build that a member recorded at its start.
type Build struct {
	Node        ring.NodeID   `json:"node"`
	Incarnation uint64        `json:"incarnation"` // of the process that recorded it
	Version     string        `json:"version"`     // for display only
	Newest      feature.Level `json:"newest"`      // the highest feature level that the build understands
}

// Encode returns the stored form.
func (u *Upgrade) Encode() ([]byte, error) { return encode(u, "upgrade state") }

// DecodeUpgrade decodes the stored form. Empty input is level 0.
func DecodeUpgrade(b []byte) (*Upgrade, error) {
	u := &Upgrade{}
	if len(b) == 0 {
		return u, nil
	}
	if err := json.Unmarshal(b, u); err != nil {
		return nil, fmt.Errorf("decode upgrade state: %w", err)
	}
	return u, nil
}

// BuildOf returns the build of a member. It returns false if the member's current incarnation has recorded none yet.
func (u *Upgrade) BuildOf(n *Node) (Build, bool) {
	i := slices.IndexFunc(u.Builds, func(b Build) bool { return b.Node == n.ID && b.Incarnation == n.Incarnation })
	if i < 0 {
		return Build{}, false
	}
	return u.Builds[i], true
}

// Record replaces the recorded build of a member. It returns ErrNoChange if there is no difference.
func (u *Upgrade) Record(b Build) (*Upgrade, error) {
	c := *u
	c.Builds = slices.DeleteFunc(slices.Clone(u.Builds), func(old Build) bool { return old.Node == b.Node })
	c.Builds = append(c.Builds, b)
	slices.SortFunc(c.Builds, func(a, b Build) int { return int(a.Node) - int(b.Node) })
	if slices.Equal(c.Builds, u.Builds) {
		return nil, ErrNoChange
	}
	return &c, nil
}

// Possible returns the highest level that all members understand, including dead ones, and the names of the members that prevent a
// higher one. Nodes that have left do not count.
func (u *Upgrade) Possible(s *State) (level feature.Level, least []string) {
	members := s.Present()
	for i := range members {
		b, _ := u.BuildOf(&members[i]) // level 0 if nothing is recorded
		if i == 0 || b.Newest < level {
			level, least = b.Newest, nil
		}
		if b.Newest == level {
			least = append(least, members[i].Name)
		}
	}
	return level, least
}

// WaitsFor returns the names of the members that prevent a higher level. There are none at the newest level that this build understands:
// a member that has just started has not recorded its build.
func (u *Upgrade) WaitsFor(s *State) []string {
	possible, least := u.Possible(s)
	if u.Level >= feature.Newest || possible >= feature.Newest {
		return nil
	}
	return least
}

// Step is the next action of the metadata group's leader to raise the feature level.
type Step int

// The steps of raising the level. During the wait, operators can still go back to the previous build.
const (
	StepNone      Step = iota
	StepBeginWait      // write UpgradeWaitKey, then the returned Upgrade
	StepWrite          // write the returned Upgrade
)

// Advance returns the next step towards the highest level that all members understand. waiting reports whether UpgradeWaitKey
// exists.
func (u *Upgrade) Advance(s *State, waiting bool) (Step, *Upgrade) {
	c := *u
	target, _ := u.Possible(s)
	switch {
	case u.Hold || target <= u.Level:
		if u.Next == 0 {
			return StepNone, nil
		}
		c.Next = 0
		return StepWrite, &c
	case u.Next != target:
		c.Next = target
		return StepBeginWait, &c
	case waiting:
		return StepNone, nil
	}
	c.Level, c.Next = target, 0
	return StepWrite, &c
}

// Finish raises the level without the wait. If members prevent that, it returns an *OldBuildsError.
func (u *Upgrade) Finish(s *State) (*Upgrade, error) {
	target, least := u.Possible(s)
	if target <= u.Level {
		if u.Level == feature.Newest {
			return nil, ErrNoChange
		}
		return nil, &OldBuildsError{Nodes: least, Unrecorded: u.hasUnrecorded(s)}
	}
	c := *u
	c.Level, c.Next, c.Hold = target, 0, false
	return &c, nil
}

func (u *Upgrade) hasUnrecorded(s *State) bool {
	return slices.ContainsFunc(s.Present(), func(n Node) bool {
		_, recorded := u.BuildOf(&n)
		return !recorded
	})
}

// OldBuildsError is returned when members run builds that do not understand the next feature level.
type OldBuildsError struct {
	Nodes      []string
	Unrecorded bool // a member has recorded no build since its start: it may do that soon
}

func (e *OldBuildsError) Error() string {
	return fmt.Sprintf("these nodes have not started a build that allows it: %v; upgrade them, or remove those that are gone", e.Nodes)
}
