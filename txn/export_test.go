package txn

// Phase returns the current phase.
func (r *Recovery) Phase() RecoveryPhase { return r.phase }

// Unfinished returns the number of unfinished transactions.
func (wt *WatermarkTracker) Unfinished() uint64 { return wt.unfinished }
