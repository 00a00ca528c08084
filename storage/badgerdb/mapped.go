package badgerdb

import (
	"math"
	"runtime/debug"
)

// A short read from a mapping takes a third of the time of a system call. But mappings take page tables, and a fault that waits for the
// disk keeps its processor from all other goroutines. So only a small engine maps its open tables, and uses that only while it is not cold.
const (
	maxMappedBytes  = min(8<<30, math.MaxInt/4)
	mappedReadBytes = 16 << 10
)

// mappedReader is an open table that is also mapped.
type mappedReader struct {
	osReader
	data  []byte
	files *openFiles
}

// withMapping returns f with a mapping, or f itself if it cannot be mapped.
func (o *openFiles) withMapping(f reader, size int64) reader {
	file, ok := f.(osReader)
	if !ok {
		return f
	}
	data, err := mapFile(file.File, int(size))
	if err != nil {
		return f
	}
	noFaultAhead(data)
	return &mappedReader{file, data, o}
}

func (r *mappedReader) Close() error {
	unmap(r.data)
	return r.osReader.Close()
}

// copy reports whether it has filled dst. The kernel answers an access to a page that it cannot read, or that is no longer in the file,
// with SIGBUS.
func (r *mappedReader) copy(dst []byte, at int) (ok bool) {
	old := debug.SetPanicOnFault(true)
	defer func() {
		debug.SetPanicOnFault(old)
		_ = recover() // a system call then tells the cause
	}()
	return copy(dst, r.data[at:]) == len(dst)
}

// noteSize decides whether tables that are opened from now on are mapped, and whether mappings are read.
func (o *openFiles) noteSize(l *levels) {
	o.small.Store(l.diskBytes <= o.mappedBytes && l.len() <= o.limit)
	if !o.small.Load() {
		o.observe(TooLargeToMap)
	}
}

// ReadAt serves short reads from the mapping while the engine is small and not cold. Other reads use a system call.
func (r *mappedReader) ReadAt(b []byte, at int64) (int, error) {
	if len(b) <= mappedReadBytes && r.files.small.Load() && !r.files.cold.high() && r.copy(b, int(at)) {
		return len(b), nil
	}
	return r.osReader.ReadAt(b, at)
}
