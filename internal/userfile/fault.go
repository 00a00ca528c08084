package userfile

// Fault decides when to report that a file, which is read again and again, cannot be used. An error counts at the second reading in a
// row, because the file may be in the middle of a change at the first. The zero value has seen no error.
type Fault struct {
	text     string // of the last reading's error
	reported bool
}

// Due notes the error of a reading. It returns true once for each error that lasts.
func (f *Fault) Due(err error) bool {
	lasts := err.Error() == f.text
	due := lasts && !f.reported
	f.text, f.reported = err.Error(), lasts
	return due
}

// Clear notes a reading without an error. It returns whether the last error was reported.
func (f *Fault) Clear() (reported bool) {
	reported, *f = f.reported, Fault{}
	return reported
}
