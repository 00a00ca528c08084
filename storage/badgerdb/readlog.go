package badgerdb

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"os"
	"path/filepath"
	"strconv"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/storage/engine"
)

// A log file of Badger 4.9 is [key ID u64][12 random bytes], then records, then zeros. A record is [meta u8][user meta u8]
// [key length uvarint][value length uvarint][expiry uvarint][key][value][CRC-32C u32 BE of the record so far]. A key ends with the
// transaction's number, inverted, as u64 BE. A transaction consists of records with metaInTxn and a last one with metaEndTxn, whose
// value is the number in decimal.
const (
	logHeaderBytes = 20
	// logBytes is the least length with which Badger creates a log file. Only repair, and Badger when it replays the log, shorten a file,
	// to the end of the last complete transaction.
	logBytes = 32 << 20
	// flushKeyBytes is the length of a key that older builds wrote and dropped to make Badger start a new log.
	flushKeyBytes = engine.MaxKeyBytes + 1

	metaInTxn  = 1 << 6
	metaEndTxn = 1 << 7
)

func logPath(dir string, number uint64) string {
	return filepath.Join(dir, fmt.Sprintf("%05d%s", number, logSuffix))
}

// logSummary is the result of reading one log file.
type logSummary struct {
	empty        bool   // the file has length 0: Badger was creating or removing it
	first, last  uint64 // numbers of its complete transactions, 0 if it has none
	end          int64  // where the last complete transaction ends
	trailingData bool   // other bytes than zeros follow
}

// readLogFile reads a log file up to the first incomplete transaction.
func readLogFile(path string) (logSummary, error) {
	f, err := os.Open(path)
	if err != nil {
		return logSummary{}, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return logSummary{}, err
	}
	switch size := info.Size(); {
	case size == 0:
		return logSummary{empty: true}, nil
	case size < logHeaderBytes:
		return logSummary{}, corrupt(path, 0, "the file was cut to %d bytes", size)
	}
	// The file is 128 MiB long, so it is mapped instead of read. Its header counts as data even if it is a hole.
	end := max(dataEnd(f, info.Size()), logHeaderBytes)
	data, err := mapFile(f, int(end))
	if err != nil {
		return logSummary{}, fmt.Errorf("map %s: %w", path, err)
	}
	defer unmap(data)
	return scanLog(path, data, info.Size())
}

// scanLog reads a log file of size bytes. data is its content without zeros at the end.
func scanLog(path string, data []byte, size int64) (logSummary, error) {
	if binary.BigEndian.Uint64(data) != 0 {
		return logSummary{}, corrupt(path, 0, "encrypted, but the engine uses no encryption")
	}
	w := logSummary{end: logHeaderBytes}
	for {
		ts, end, ok := readTxn(data, w.end)
		if !ok {
			break
		}
		if w.last != 0 && ts != w.last+1 {
			return logSummary{}, corrupt(path, w.end, "commit %d follows %d", ts, w.last)
		}
		if w.first == 0 {
			w.first = ts
		}
		w.last, w.end = ts, end
	}
	if size < logBytes && size != w.end {
		return logSummary{}, corrupt(path, w.end, "the file was cut to %d bytes", size)
	}
	w.trailingData = int64(len(trimZeros(data))) > w.end
	return w, nil
}

// readTxn reads the transaction at an offset. ok is false if it is not complete.
func readTxn(data []byte, at int64) (ts uint64, end int64, ok bool) {
	for {
		r, ok := readRecord(data, at)
		if !ok || ts != 0 && r.ts != ts {
			return 0, 0, false
		}
		ts, at = r.ts, r.end
		if r.meta == metaEndTxn {
			return ts, at, string(r.value) == strconv.FormatUint(ts, 10)
		}
	}
}

type logRecord struct {
	meta  byte
	ts    uint64
	value []byte
	end   int64
}

// readRecord reads the record at an offset. It rejects records that the engine never writes.
func readRecord(data []byte, at int64) (logRecord, bool) {
	b := data[at:]
	if len(b) < 5 || b[1] != 0 {
		return logRecord{}, false
	}
	meta := b[0]
	if meta != metaInTxn && meta != metaInTxn|metaDelete && meta != metaEndTxn {
		return logRecord{}, false
	}
	keyLen, n := binary.Uvarint(b[2:])
	if n <= 0 || keyLen <= timestampBytes || keyLen > flushKeyBytes+timestampBytes {
		return logRecord{}, false
	}
	head := 2 + n
	valueLen, n := binary.Uvarint(b[head:])
	if n <= 0 || valueLen > engine.MaxValueBytes+codec.ChecksumBytes {
		return logRecord{}, false
	}
	head += n
	if len(b) <= head || b[head] != 0 {
		return logRecord{}, false // has an expiry time
	}
	head++
	keyEnd := head + int(keyLen)
	end := keyEnd + int(valueLen)
	if len(b) < end+codec.ChecksumBytes || codec.Checksum(b[:end]) != binary.BigEndian.Uint32(b[end:]) {
		return logRecord{}, false
	}
	ts := ^binary.BigEndian.Uint64(b[keyEnd-timestampBytes:])
	return logRecord{meta: meta, ts: ts, value: b[keyEnd:end], end: at + int64(end+codec.ChecksumBytes)}, ts != 0
}

// zeroRun is the number of zeros that are compared at once.
const zeroRun = 4096

func startsWithZeros(b []byte) bool {
	var zeros [zeroRun]byte
	return len(b) >= zeroRun && b[0] == 0 && bytes.Equal(b[:zeroRun], zeros[:])
}

// trimZeros returns b without trailing zeros.
func trimZeros(b []byte) []byte {
	for len(b) >= zeroRun && startsWithZeros(b[len(b)-zeroRun:]) {
		b = b[:len(b)-zeroRun]
	}
	return bytes.TrimRight(b, "\x00")
}
