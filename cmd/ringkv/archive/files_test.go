package archive_test

import (
	"bytes"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cluster/backup/backupfile"
	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/internal/test/rot"
)

// TestBadFiles spoils each file of a chain in each way, with and without encryption.
func TestBadFiles(t *testing.T) {
	for _, encrypted := range []bool{false, true} {
		inWorld(t, func(t *testing.T, w *world) {
			other := newWorld(t)
			if other.cluster.id = "other"; encrypted {
				w.key = newKey(t)
				other.key = w.key
			}
			for _, w := range []*world{w, other} {
				w.start()
				w.work(3)
				w.stop()
			}
			names := slices.Concat(w.target.names(".backup"), w.target.names(".changes"))
			foreign := slices.Concat(other.target.names(".backup"), other.target.names(".changes"))
			for i, name := range names {
				good := w.target.files[name]
				flipped, zeroed := bytes.Clone(good), bytes.Clone(good)
				rot.Bit.Apply(flipped, len(good)-5)
				rot.Sector.Apply(zeroed, len(good)-5)
				for how, bad := range map[string]struct {
					content []byte
					kinds   []error
				}{
					"damaged":         {flipped, []error{backupfile.ErrDamaged}},
					"zeros":           {zeroed, []error{backupfile.ErrForeign, backupfile.ErrDamaged}},
					"cut":             {good[:len(good)-20], []error{backupfile.ErrCut, backupfile.ErrDamaged}},
					"empty":           {nil, []error{backupfile.ErrEmpty, backupfile.ErrDamaged}},
					"longer":          {append(bytes.Clone(good), 0), []error{backupfile.ErrDamaged}},
					"no backup":       {[]byte("key;value\n"), []error{backupfile.ErrForeign, backupfile.ErrDamaged}},
					"another cluster": {other.target.files[foreign[i]], []error{archive.ErrForeignFile}},
					"another moment":  {w.target.files[names[(i+1)%len(names)]], []error{archive.ErrForeignFile}},
				} {
					w.target.files[name] = bad.content
					w.refusesFile(t, fmt.Sprint(how, ", encrypted: ", encrypted), name, bad.kinds)
					if i > 0 { // an earlier moment does not need it
						w.restore(archive.Number(numberOf(names[i-1])))
						w.offers(t, archive.Number(numberOf(names[i-1])))
					}
				}
				w.target.files[name] = good
			}
		})
	}
}

func (w *world) refusesFile(t *testing.T, how, name string, kinds []error) {
	t.Helper()
	_, file, err := w.extract(archive.When{})
	problems, _ := w.open().Verify(t.Context(), nil)
	if len(problems) != 1 {
		t.Fatalf("%s: verify finds %v", how, problems)
	}
	for _, err := range []error{err, problems[0]} {
		failed, ok := errors.AsType[*archive.FileError](err)
		if !ok || failed.Name != name || !slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) }) {
			t.Errorf("%s, %s: %v", how, name, err)
		}
	}
	if _, _, err := readBackup(file); err == nil {
		t.Errorf("%s, %s: what was written is a valid backup", how, name)
	}
}

// offers requires that the latest moment fails, and that its errors name an earlier one.
func (w *world) offers(t *testing.T, when archive.When) {
	t.Helper()
	earlier, _, _ := w.extract(when)
	latest, _, written := w.extract(archive.When{})
	_, checked := latest.Check(t.Context(), nil)
	for _, err := range []error{written, checked} {
		if want := "--at " + archive.FormatTime(earlier.Time); !strings.HasSuffix(fmt.Sprint(err), want) {
			t.Errorf("error: %v\nwant %q", err, want)
		}
	}
}

func TestMissingFiles(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.FullEvery = 10 * time.Second
		w.start()
		w.work(8)
		w.stop()
		changes, fulls := w.target.names(".changes"), w.target.names(".backup")
		all := w.target.copy()

		delete(w.target.files, changes[1]) // before the last full backup
		w.isCurrent()
		spans := w.hasSpans(2)
		_, _, err := w.extract(archive.At(spans[0].To.Add(time.Millisecond)))
		wantError(t, err, archive.ErrNoMoment, "outside", archive.FormatTime(spans[1].From))
		_, _, err = w.extract(archive.Number(numberOf(changes[2])))
		wantError(t, err, archive.ErrNoMoment, "is missing")
		_, _, err = w.extract(archive.Number(numberOf(changes[3])))
		wantError(t, err, archive.ErrNoMoment, "before "+changes[2], fmt.Sprintf("begins with %012d", numberOf(changes[1])))

		delete(w.target.files, changes[6]) // after it
		if problems, _ := w.open().Verify(t.Context(), nil); len(problems) != 1 || !errors.Is(problems[0], archive.ErrNoMoment) {
			t.Errorf("verify: %v", problems)
		}

		w.target = all.copy()
		delete(w.target.files, fulls[1]) // the changes lead past it
		w.isCurrent()

		w.target = all.copy()
		opened, err := archive.Open(t.Context(), w.target, nil)
		if err != nil {
			t.Fatal(err)
		}
		delete(w.target.files, fulls[0]) // as the archiver does, during the check
		if problems, _ := opened.Verify(t.Context(), nil); len(problems) != 0 {
			t.Errorf("verify: %v", problems)
		}
		delete(w.target.files, changes[6])
		if problems, _ := opened.Verify(t.Context(), nil); len(problems) != 1 {
			t.Errorf("verify: %v", problems)
		}
	})
}

func TestBadLabel(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		_, _, err := w.extract(archive.When{})
		wantError(t, err, archive.ErrNoArchive, "memory")
		w.start()
		w.stop()
		w.target.files["archive.json"] = fmt.Appendf(nil, "\ufeff%s\r\n", w.target.files["archive.json"]) // as Notepad saves it
		w.open()
		for content, want := range map[string]string{
			"": "without it", `{"format":1,"clu`: "damaged (unexpected end", "{}": "damaged (it needs format", `{"format":2}`: "newer build",
			`{"format":1,"cluster_id":"a","started":"2000-01-01"}`: `parsing time "2000-01-01"`,
		} {
			if w.target.files["archive.json"] = []byte(content); content == "" {
				delete(w.target.files, "archive.json")
			}
			_, _, err := w.extract(archive.When{})
			wantError(t, err, archive.ErrBadLabel, want)
			wantError(t, w.start().exit(), archive.ErrBadLabel, want)
		}
	})
}

func TestArchiverPassesADamagedLastFile(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(2)
		w.stop()
		last := w.target.names(".changes")[1]
		w.target.files[last] = w.target.files[last][:len(w.target.files[last])-1]
		w.start()
		w.work(2)
		w.hasFulls(2)
		w.restore(archive.When{})
	})
}

// TestArchiverPassesACutFile cuts the full backup, or a file of changes in the middle of the chain.
func TestArchiverPassesACutFile(t *testing.T) {
	for _, suffix := range []string{".backup", ".changes"} {
		for how, c := range map[string]struct {
			encrypted bool
			lost      int // bytes
		}{"last byte": {false, 1}, "manifest": {false, 150}, "all": {false, 1 << 20}, "all, encrypted": {true, 1 << 20}} {
			t.Run(suffix+", "+how, func(t *testing.T) {
				inWorld(t, func(t *testing.T, w *world) {
					if c.encrypted {
						w.key = newKey(t)
					}
					for range 2 { // an intact chain needs no new backup
						w.start()
						w.work(2)
						w.stop()
					}
					w.hasFulls(1)
					name := w.target.names(suffix)[0]
					w.target.files[name] = w.target.files[name][:max(len(w.target.files[name])-c.lost, 0)]
					w.cluster.fullTime = 2 * w.MaxLag
					w.start()
					if w.work(40); w.cluster.lag() <= w.MaxLag || !strings.Contains(w.log.String(), "file "+name) {
						t.Errorf("the lag is %v before the new backup is complete. Log:\n%s", w.cluster.lag(), &w.log)
					}
					w.work(25)
					w.restore(archive.When{})
					w.stop()
					w.start() // the cut file is no longer needed
					if w.work(65); w.cluster.lag() > w.Interval {
						t.Errorf("the lag stays at %v", w.cluster.lag())
					}
					w.hasFulls(2)
				})
			})
		}
	}
}

func TestKeys(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		id := newIdentity(t)
		right, _ := readKey(t, id)
		w.key = right
		w.cluster.put("secret/name", strings.Repeat("plain text", 3), 0)
		w.start()
		w.work(2)
		w.stop()
		for name, content := range w.target.files {
			if name != "archive.json" && !bytes.HasPrefix(content, []byte("age-encryption.org/v1\n")) || bytes.Contains(content, []byte("age1")) && name == "archive.json" {
				t.Errorf("%s: %.60q", name, content)
			}
		}
		for want, key := range map[string]*archive.Key{"name its key with --key-file": nil, "another one": newKey(t)} {
			w.key = key
			_, _, err := w.extract(archive.When{})
			wantError(t, err, archive.ErrWrongKey, want)
			wantError(t, w.start().exit(), archive.ErrWrongKey, want)
		}
		if c, err := archive.List(t.Context(), w.target); err != nil || len(c.Spans()) != 1 {
			t.Errorf("status without the key: %v", err)
		}

		var err error
		if w.key, err = readKey(t, "\ufeff# several keys, as Windows saves them\r\n"+newIdentity(t)+"\r\n\ufeff# joined\r "+id+" \r\n"); err != nil {
			t.Fatal(err)
		}
		w.isCurrent()

		w.target, w.key = &memory{files: map[string][]byte{}}, nil
		w.start()
		w.key = right
		wantError(t, w.start().exit(), archive.ErrWrongKey, "not encrypted")
	})
	for _, text := range []string{"", "a password", "age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p", newIdentity(t)[:60]} {
		if _, err := readKey(t, text); err == nil || !strings.Contains(err.Error(), "age-keygen") || text != "" && strings.Contains(err.Error(), text) {
			t.Errorf("the key file %q: %v", text, err)
		}
	}
}

// A restore begins new versions at the backup's highest, plus the microseconds since it was created.
func TestRestoresOfTwoMomentsRepeatNoVersion(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(10)
		w.stop()
		floor := func(when archive.When) (id, floor uint64) {
			_, file, err := w.extract(when)
			_, r, bad := readBackup(file)
			if err != nil || bad != nil {
				t.Fatal(err, bad)
			}
			return r.Header.ID, r.Manifest.HighestVersion + uint64(time.Since(r.Header.Created).Microseconds())
		}
		early := archive.At(w.hasSpans(1)[0].From)
		id, first := floor(early)
		_, second := floor(archive.When{})
		again, _ := floor(early)
		if first != second || id != again {
			t.Errorf("at one time, restores of two moments begin at %d and %d; ids of one moment %d and %d", first, second, id, again)
		}
		_, file, _ := w.extract(early)
		if _, r, _ := readBackup(file); r.Manifest.HighestVersion < w.cluster.version {
			t.Errorf("the highest version is %d, but the cluster has given out %d", r.Manifest.HighestVersion, w.cluster.version)
		}
	})
}

// The versions of a restored cluster begin at the clock. A restore of its archive must not lead ahead of the clock.
func TestVersionsFromTheClockAreNotRaised(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		w.work(10)
		w.cluster.change(func() { w.cluster.version = uint64(time.Now().UnixMicro()) })
		w.work(1)
		w.stop()
		_, file, err := w.extract(archive.When{})
		if err != nil {
			t.Fatal(err)
		}
		if _, r, _ := readBackup(file); r.Manifest.HighestVersion != w.cluster.version {
			t.Errorf("the highest version is %d, want %d", r.Manifest.HighestVersion, w.cluster.version)
		}
	})
}

func TestPrefixOfAMoment(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.cluster.tokens = []string{"token"}
		w.cluster.respond(1, time.Hour)
		w.cluster.put("shop/hat", "red", time.Minute)
		w.start()
		w.work(5)
		m, err := w.open().Moment(archive.When{})
		if err != nil {
			t.Fatal(err)
		}
		var file bytes.Buffer
		written, err := m.Write(t.Context(), &file, "shop/", nil)
		if s, _, _ := readBackup(file.Bytes()); err != nil || written.Keys != 1 || len(s.keys) != 1 || len(s.responses)+len(s.tokens) > 0 {
			t.Errorf("%+v, %+v, %v", written, s, err)
		}
		var got []string
		for it, err := range archive.Items(&file, "shop/", "old/") {
			got = append(got, fmt.Sprintf("%s=%s %v %v", it.Key, it.Value, it.TTL, err))
		}
		if want := []string{"old/hat=red 50s <nil>"}; !slices.Equal(got, want) {
			t.Errorf("items %q, want %q", got, want)
		}
	})
}

func TestRestorePointLacksRevokedTokens(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.cluster.tokens = []string{"kept", "revoked"}
		w.start()
		w.work(3)
		before := w.open().Spans()[0].To
		w.cluster.change(func() { w.cluster.tokens = []string{"kept", "new"} })
		w.work(3)
		when, err := archive.ParseWhen(archive.FormatTime(before))
		if err != nil {
			t.Fatal(err)
		}
		m, err := w.open().Moment(when)
		if err != nil {
			t.Fatal(err)
		}
		var file bytes.Buffer
		written, err := m.Write(t.Context(), &file, "", nil)
		if s, _, _ := readBackup(file.Bytes()); err != nil || !slices.Equal(s.tokens, []string{"kept"}) || written.RevokedTokens != 1 {
			t.Errorf("tokens %q, %+v, %v", s.tokens, written, err)
		}
	})
}

// slowWriter notes the longest time without a write.
type slowWriter struct {
	bytes.Buffer
	last    time.Time
	longest time.Duration
}

func (s *slowWriter) Write(p []byte) (int, error) {
	s.longest, s.last = max(s.longest, time.Since(s.last)), time.Now()
	return s.Buffer.Write(p)
}

func TestSlowMergeKeepsSending(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.start()
		for range 40 {
			w.cluster.put("one", "key", 0)
			w.pass(w.Interval)
		}
		w.stop()
		m, err := w.open().Moment(archive.When{})
		if err != nil {
			t.Fatal(err)
		}
		out := &slowWriter{last: time.Now()}
		_, err = m.Write(t.Context(), out, "", func(bytes int) { time.Sleep(time.Duration(bytes) * 10 * time.Millisecond) })
		if s, _, bad := readBackup(out.Bytes()); err != nil || bad != nil || len(s.keys) != 2 || out.longest > 20*time.Second {
			t.Errorf("%v, %v, %d keys; nothing was sent for %v", err, bad, len(s.keys), out.longest)
		}
	})
}

func TestChangedKeyIsNotCalledMissing(t *testing.T) {
	id := newIdentity(t)
	for _, text := range []string{id[:len(id)-1], strings.ToLower(id), id[:40] + "\n" + id[40:], `"` + id + `"`} {
		if _, err := readKey(t, text); !strings.Contains(fmt.Sprint(err), "copy the file again") {
			t.Errorf("the key file %q: %v", text, err)
		}
	}
}

func TestKeyInPlaceOfItsFileIsNotQuoted(t *testing.T) {
	id := newIdentity(t)
	if _, err := archive.ReadKey(id); err == nil || strings.Contains(err.Error(), id) {
		t.Errorf("error: %v", err)
	}
}

func TestParseWhen(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.skew.Store(1) // times are rounded up
		w.start()
		w.work(3)
		for text, want := range map[string]string{
			"latest": "00:00:06.001", "Latest": "00:00:06.001", "4": "00:00:02.001", "000000000004": "00:00:02.001",
			"2000-01-01T00:00:04Z": "00:00:02.001", "2000-01-01T00:00:04.001Z": "00:00:04.001", "2000-01-01 01:00:05+01:00": "00:00:04.001",
			"2000-01-01T00:00:00Z": "outside", "2000-01-01T00:00:07Z": "outside", "5": "no file has the number 5",
			"2000-01-01 01:00:05 +0100": "00:00:04.001", "2000-01-01 01:00:04.5+01": "00:00:04.001", "2000-01-01 00:00:05 UTC": "00:00:04.001",
			"1999-12-31 19:00:05.25 -0500 EST": "00:00:04.001", "2000-01-01t00:00:04,5z\r\n": "00:00:04.001", "2000-01-01T00:00Z": "outside",
			"20000101T000004.001Z": "00:00:04.001", "2000-01-01T00:00:04": "has no zone", "2000-01-01 00:01": "has no zone",
			"2000-01-01 01:00:05 CET": "has no zone", "2000-01-01": "has no time of day", "2000-02-30T00:00:00Z": "no such date or time",
			"01/02/2000 00:00Z": "must be latest", "yesterday": "must be latest", "-1": "must be latest",
			"2000-01-01 00:00:05+00:00 PM": "has AM or PM", "2000-01-01 02:05 pm": "has AM or PM",
		} {
			when, err := archive.ParseWhen(text)
			var m *archive.Moment
			if err == nil {
				m, err = w.open().Moment(when)
			}
			got := fmt.Sprint(err)
			if err == nil {
				got = archive.FormatTime(m.Time)
			}
			if !strings.Contains(got, want) {
				t.Errorf("%q: %s, want %s", text, got, want)
			}
		}
	})
}
