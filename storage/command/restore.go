package command

import (
	"encoding/binary"
	"errors"

	"github.com/ringkv/ringkv/internal/codec"
	"github.com/ringkv/ringkv/internal/feature"
)

// RestoreStep is a step of restoring a backup into a partition. The numbers are on disk: append only.
type RestoreStep uint8

// The steps. From the begin to the end, the partition refuses the commands of clients.
const (
	RestoreBegin  RestoreStep = 1 // of an empty partition
	RestoreLoad   RestoreStep = 2 // stores Records
	RestoreFinish RestoreStep = 3 // clients may use the partition, whose new versions are above Revision
	RestoreUndo   RestoreStep = 4 // deletes some of what was loaded; Result.Count is 0 at the end
	RestoreState  RestoreStep = 5 // changes nothing: Result.Version is the ID, and Result.Count has the flags below
	RestoreSeal   RestoreStep = 6 // refuses every later undo; since feature.ExclusiveRestores
)

// The flags of RestoreState. The numbers travel between nodes: append only.
const (
	RestoreLoading = 1 // a backup is being restored
	RestoreHasKeys = 2 // the partition has keys
	RestoreGivenUp = 4 // the restore with this ID was given up; with RestoreLoading, its keys are being deleted
	RestoreStandby = 8 // the restore is a standby; without RestoreLoading, a promoted one
)

// Restore has the fields of KindRestore.
type Restore struct {
	Step     RestoreStep
	ID       uint64 // of this restore, not 0
	After    uint64 // begin and undo: the ID that the partition had before, so that a late copy of the command does nothing
	Revision Version
	Standby  StandbyProgress // only in the steps of a standby
	Records  []byte          // what AppendRestoredItem and AppendRestoredResponse wrote; for StandbyLoad also AppendDeletedKey
}

// RestoredItem is a key of a backup.
type RestoredItem struct {
	Key, Value  []byte
	ContentType string
	Version     Version
	TTL         Millis // left; 0 means no expiry
}

// RestoredResponse is an idempotency key of a backup with its response.
type RestoredResponse struct {
	IdempotencyKey
	TTL      Millis // left
	Response []byte
}

// The kinds of records. The numbers are on disk and in backups: append only.
const (
	recordItem     = 1
	recordResponse = 2
	recordDeletion = 3 // only in files of changes, and in StandbyLoad
)

// AppendRestoredItem appends a key to the records of a Restore, or of a backup.
func AppendRestoredItem(dst []byte, it *RestoredItem) []byte {
	dst = codec.AppendBytes(append(dst, recordItem), it.Key)
	dst = codec.AppendUvarints(dst, uint64(it.Version), uint64(it.TTL))
	dst = append(binary.AppendUvarint(dst, uint64(len(it.ContentType))), it.ContentType...)
	return codec.AppendBytes(dst, it.Value)
}

// AppendRestoredResponse appends an idempotency key.
func AppendRestoredResponse(dst []byte, r *RestoredResponse) []byte {
	dst = append(append(append(dst, recordResponse), r.Hash[:]...), r.BodyHash[:]...)
	return codec.AppendBytes(binary.AppendUvarint(dst, uint64(r.TTL)), r.Response)
}

// AppendDeletedKey appends the deletion of a key to the records of a file of changes.
func AppendDeletedKey(dst, key []byte) []byte {
	return codec.AppendBytes(append(dst, recordDeletion), key)
}

// RestoredRecord is one record: one of Item, Response and Deleted is set. Their byte slices alias the records.
type RestoredRecord struct {
	Encoded  []byte
	Item     *RestoredItem
	Response *RestoredResponse
	Deleted  []byte // a key; only VisitChanged sets it
}

// VisitRestored calls fn for each record. Anything but valid records is ErrMalformed.
func VisitRestored(records []byte, fn func(r *RestoredRecord) error) error {
	return visitRecords(records, false, fn)
}

// VisitChanged is VisitRestored for the records of a file of changes, which may be deletions too.
func VisitChanged(records []byte, fn func(r *RestoredRecord) error) error {
	return visitRecords(records, true, fn)
}

func visitRecords(records []byte, deletions bool, fn func(r *RestoredRecord) error) error {
	for d := NewDecoder(records); len(d.Rest) > 0; {
		r, start := RestoredRecord{}, d.Rest
		switch d.Byte() {
		case recordItem:
			it := &RestoredItem{Key: d.Bytes(), Version: Version(d.Uvarint()), TTL: Millis(d.Uvarint())}
			it.ContentType, it.Value = string(d.Bytes()), d.Bytes()
			if !validKey(it.Key) || len(it.Value) > MaxValueBytes || len(it.ContentType) > MaxContentTypeBytes ||
				it.Version == 0 || it.Version >= 1<<53 || it.TTL > MaxTTL {
				d.Fail(errors.New("a key that is out of bounds"))
			}
			r.Item = it
		case recordResponse:
			x := &RestoredResponse{}
			d.Fixed(x.Hash[:])
			d.Fixed(x.BodyHash[:])
			x.TTL, x.Response = Millis(d.Uvarint()), d.Bytes()
			if len(x.Response) == 0 || len(x.Response) > MaxResponseBytes || x.TTL > MaxTTL {
				d.Fail(errors.New("a response that is out of bounds"))
			}
			r.Response = x
		case recordDeletion:
			if r.Deleted = d.Bytes(); !deletions || !validKey(r.Deleted) {
				d.Fail(errKind)
			}
		default:
			d.Fail(errKind)
		}
		if d.Err != nil {
			return Malformed("records of a backup", d.Err)
		}
		r.Encoded = start[:len(start)-len(d.Rest)]
		if err := fn(&r); err != nil {
			return err
		}
	}
	return nil
}

// stepOffset is the position of the step in an encoded KindRestore.
const stepOffset = clockOffset + 8

func appendRestore(dst []byte, r *Restore) []byte {
	dst = codec.AppendUvarints(append(dst, byte(r.Step)), r.ID, uint64(r.Revision), r.After)
	if r.Step.OfStandby() {
		dst = AppendStandbyProgress(dst, &r.Standby)
	}
	return append(dst, r.Records...)
}

func (d *Decoder) restore(level feature.Level) *Restore {
	last := RestoreSeal
	if level >= feature.Standbys {
		last = StandbyState
	}
	r := &Restore{Step: RestoreStep(d.Enum(byte(last))), ID: d.Uvarint(), Revision: Version(d.Uvarint()), After: d.Uvarint()}
	if r.Step.OfStandby() {
		r.Standby = d.StandbyProgress()
	}
	if d.Err == nil {
		r.Records, d.Rest = d.Rest, nil
	}
	return r
}

func (r *Restore) valid() bool {
	return r.Step != 0 && r.ID != 0 && r.Revision < 1<<53 && (r.Step.loads() || len(r.Records) == 0) && r.Standby.valid(r.Step) &&
		visitRecords(r.Records, r.Step == StandbyLoad, func(*RestoredRecord) error { return nil }) == nil
}

// loads reports whether a step has records.
func (s RestoreStep) loads() bool { return s == RestoreLoad || s == StandbyLoad }
