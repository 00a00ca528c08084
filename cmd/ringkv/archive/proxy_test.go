package archive_test

import (
	"bytes"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"net/http/httptest"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringkv/ringkv/cmd/ringkv/archive"
	"github.com/ringkv/ringkv/cmd/ringkv/archive/target"
	"github.com/ringkv/ringkv/internal/test/s3test"
	"github.com/ringkv/ringkv/internal/test/tier"
)

// proxied is a world whose archive is in a mock bucket. The world's own target has a copy, by which a test judges the result.
type proxied struct {
	*world
	t      *testing.T
	mock   *s3test.Mock
	bucket archive.Target
}

const bucketPath = "shop/"

// newProxied copies the world's archive into a bucket with short pages. The target names no region, so each command asks for it.
func newProxied(t *testing.T, w *world, m *s3test.Mock) *proxied {
	m.PageSize = 2
	for name, content := range w.target.copy().files {
		m.Objects[bucketPath+name] = content
	}
	env := map[string]string{"AWS_ACCESS_KEY_ID": "a", "AWS_SECRET_ACCESS_KEY": "b"}
	url := "s3://" + s3test.Bucket + "/" + bucketPath + "?endpoint=http://127.0.0.1:1"
	bucket, err := target.NewBucket(url, func(name string) string { return env[name] }, s3test.Pipes(t, m))
	p := &proxied{w, t, m, bucket}
	p.must(err)
	return p
}

func (p *proxied) must(err error) {
	p.t.Helper()
	if err != nil {
		p.t.Fatalf("%v\n%s", err, &p.log)
	}
}

// copyBack gives the world's own target the files of the bucket.
func (p *proxied) copyBack() {
	files := map[string][]byte{}
	p.mock.Change(func() {
		for key, content := range p.mock.Objects {
			files[strings.TrimPrefix(key, bucketPath)] = content
		}
	})
	p.target.change(func() { p.target.files = files })
}

// breakDownloads cuts the body of each full backup, so that it is continued by a ranged get.
func (p *proxied) breakDownloads() {
	p.mock.Fail("get", 1<<30, func(w http.ResponseWriter, r *http.Request) {
		if !strings.HasSuffix(r.URL.Path, ".backup") {
			p.mock.Answer(w, r)
			return
		}
		whole := httptest.NewRecorder()
		p.mock.Answer(whole, r)
		maps.Copy(w.Header(), whole.Header())
		w.Write(whole.Body.Bytes()[:whole.Body.Len()/2])
	})
}

// bucketCommand uses a bucket as a command does, and requires the exact result. A single foreign reply is no reason to fail.
type bucketCommand struct {
	sends []string // the kinds of requests that it must send; "location" is always one
	// only limits the kinds that get foreign replies, for a command that is costly. It is nil for all.
	only []string
	// prepare runs before the archive is copied into the bucket, and returns the command.
	prepare func(*world) func(*proxied)
}

// reading returns a command that needs no preparation.
func reading(command func(*proxied), sends ...string) bucketCommand {
	return bucketCommand{sends: append(sends, "get", "list"), prepare: func(w *world) func(*proxied) {
		w.start()
		w.work(3)
		w.stop()
		return command
	}}
}

func bucketCommands() map[string]bucketCommand {
	inParts := []string{"begin", "part", "complete", "head"}
	return map[string]bucketCommand{
		"run, new":       {sends: []string{"put", "get", "list", "list uploads"}, prepare: func(*world) func(*proxied) { return (*proxied).begins }},
		"run, continued": reading((*proxied).continues, "put", "ranged get", "delete", "list uploads", "list parts", "abort"),
		"run, in parts":  {sends: inParts, only: inParts, prepare: func(*world) func(*proxied) { return (*proxied).uploadsInParts }},
		"status":         reading((*proxied).status),
		"verify":         reading((*proxied).verifies),
		"extract":        reading(func(p *proxied) { p.merges((*archive.Moment).SkipCheck) }, "ranged get"),
		"restore":        reading(func(p *proxied) { p.merges(func(*archive.Moment) {}) }, "ranged get"),
		"changes":        reading((*proxied).readsChanges),
		"standby run":    reading((*proxied).loads),
		"standby promote": {sends: []string{"get", "list"}, prepare: func(w *world) func(*proxied) {
			w.start()
			s := w.newStandby()
			s.followsFor(time.Second)
			w.work(3)
			w.stop()
			return func(p *proxied) {
				s.target = p.bucket
				s.promotesToLatest(archive.PromoteOptions{})
			}
		}},
	}
}

// archives runs an archiver beside writes. Then the bucket must have all of them, in one window.
func (p *proxied) archives() {
	stop := p.startOn(p.t.Context(), p.bucket)
	p.work(3)
	p.pass(p.Interval)
	stop()
	p.copyBack()
	p.isCurrent()
	p.hasSpans(1)
	if text := p.log.String(); strings.Contains(text, "level=WARN") || p.cluster.problem() != "" {
		p.t.Errorf("the archiver has had a problem: %q\n%s", p.cluster.problem(), text)
	}
}

func (p *proxied) begins() {
	p.archives()
	p.hasFulls(1)
}

// continues checks the old files, replaces them by a full backup, and removes what a killed archiver has left.
func (p *proxied) continues() {
	old := p.target.names(".backup")[0]
	longAgo := time.Now().Add(-time.Hour)
	for i := range 3 {
		key := fmt.Sprintf("%s2000-01-01/%d-0-20000101T000000.000Z.backup", bucketPath, i)
		p.mock.Uploads[key] = &s3test.Upload{Began: longAgo, Parts: map[int]s3test.Part{1: {Stored: longAgo}}}
	}
	p.Keep, p.FullEvery = 0, 10*time.Second
	p.archives()
	if fulls := p.target.names(".backup"); len(fulls) != 1 || fulls[0] == old || p.open().Totals().Unrestorable > 0 || len(p.mock.Uploads) > 0 {
		p.t.Errorf("the bucket has the files %v, and the uploads %v", p.target.names(""), p.mock.Uploads)
	}
}

// uploadsInParts loses the answer to the completion, so the archiver asks whether the file is there.
func (p *proxied) uploadsInParts() {
	value := make([]byte, 4<<20)
	rand.NewChaCha8([32]byte{}).Read(value)
	p.cluster.put("large", string(value), 0)
	p.mock.Fail("complete", 1, p.mock.LoseAnswer)
	stop := p.startOn(p.t.Context(), p.bucket)
	p.pass(2 * p.Interval)
	stop()
	p.copyBack()
	if got := p.restore(archive.When{}); got.keys["large"].value == "" || len(p.mock.Uploads) > 0 {
		p.t.Errorf("the backup lacks its key, or uploads are left: %d", len(p.mock.Uploads))
	}
}

func (p *proxied) status() {
	got, err := archive.List(p.t.Context(), p.bucket)
	p.must(err)
	if want := p.open(); !slices.Equal(got.Spans(), want.Spans()) || got.Totals() != want.Totals() {
		p.t.Errorf("%v with %+v, want %v with %+v", got.Spans(), got.Totals(), want.Spans(), want.Totals())
	}
}

func (p *proxied) verifies() {
	a, err := archive.Open(p.t.Context(), p.bucket, nil)
	p.must(err)
	problems, err := a.Verify(p.t.Context(), nil)
	if len(problems) > 0 || err != nil || a.Totals() != p.open().Totals() {
		p.t.Errorf("%+v: %v, %v", a.Totals(), problems, err)
	}
}

// merges requires the very bytes that the world's own target gives for the latest restore point.
func (p *proxied) merges(configure func(*archive.Moment)) {
	p.breakDownloads()
	a, err := archive.Open(p.t.Context(), p.bucket, nil)
	p.must(err)
	m, err := a.Moment(archive.When{})
	p.must(err)
	configure(m)
	var got bytes.Buffer
	_, err = m.Write(p.t.Context(), &got, "", nil)
	p.must(err)
	latest, want, err := p.extract(archive.When{})
	p.must(err)
	if !bytes.Equal(got.Bytes(), want) || len(m.Damaged) > 0 {
		p.t.Errorf("%s differs from %s, or files pass as damaged: %v", m.Name, latest.Name, m.Damaged)
	}
}

func (p *proxied) readsChanges() {
	c := p.newConsumer("")
	p.must(c.read(p.t.Context(), p.bucket, p.fromStart()))
	if !c.isCurrent() || c.resets != 1 {
		p.t.Errorf("the copy ends at %d, after %d resets", c.number, c.resets)
	}
}

// loads takes the first step, and then finds new files by polling.
func (p *proxied) loads() {
	s := p.newStandby()
	s.target = p.bucket
	loader := s.follow()
	defer loader.kill()
	p.pass(time.Second)
	p.start()
	p.work(2)
	p.stop()
	p.mock.Change(func() {
		for name, content := range p.target.copy().files {
			p.mock.Objects[bucketPath+name] = content
		}
	})
	p.pass(2 * time.Second)
	p.must(loader.exit())
	s.isCurrent()
}

// play runs a command in a new world, and returns how many requests of each kind it has sent.
func (c bucketCommand) play(t *testing.T, addFault func(*s3test.Mock)) (requests map[string]int) {
	inWorld(t, func(t *testing.T, w *world) {
		command := c.prepare(w)
		m := s3test.NewMock()
		addFault(m)
		command(newProxied(t, w, m))
		m.Change(func() { requests = maps.Clone(m.Requests) })
	})
	return requests
}

// Each request of each command gets each foreign reply, once.
func TestCommandsBehindAProxy(t *testing.T) {
	tier.Long(t)
	tier.NoRace(t)
	for name, c := range bucketCommands() {
		t.Run(name, func(t *testing.T) {
			requests := c.play(t, func(*s3test.Mock) {})
			for _, kind := range append(c.sends, "location") {
				if requests[kind] == 0 {
					t.Fatalf("the command sends no %s, only %v", kind, requests)
				}
			}
			for kind, count := range requests {
				if c.only == nil || slices.Contains(c.only, kind) {
					c.playFaults(t, kind, count)
				}
			}
		})
	}
}

func (c bucketCommand) playFaults(t *testing.T, kind string, count int) {
	for name, reply := range s3test.ForeignReplies() {
		for nth := range count {
			if repeats := nth >= 3 && nth < count-1; repeats && !tier.IsSearch() { // the gate takes the first three, and the last one
				continue
			}
			t.Run(fmt.Sprintf("%s %d gets %s", kind, nth+1, name), func(t *testing.T) {
				c.play(t, func(m *s3test.Mock) { m.FailNth(kind, nth+1, reply) })
			})
		}
	}
}

// The bucket's answers are real here, so this also shows which of them count as a refusal of the credentials.
func TestExpiredKeysOfABucketEndTheArchiver(t *testing.T) {
	for code, status := range map[string]int{"ExpiredToken": http.StatusBadRequest, "InvalidAccessKeyId": http.StatusForbidden} {
		for _, idle := range []bool{false, true} {
			inWorld(t, func(t *testing.T, w *world) {
				p := newProxied(t, w, s3test.NewMock())
				archiver := w.launch(p.bucket, w.now)
				refuse := func(intervals int) {
					p.mock.FailEach(1<<30, s3test.Refuse(status, code))
					if idle {
						w.pass(time.Duration(intervals) * w.Interval)
					} else {
						w.work(intervals)
					}
					p.mock.FailEach(0, nil)
				}
				for range 3 {
					refuse(10)
					w.work(20)
				}
				p.must(archiver.exit())
				refuse(35)
				wantError(t, archiver.exit(), target.ErrCredentials, "the credentials have not worked for 30s", code)
			})
		}
	}
}

func TestUploadsThatCannotBeRemovedAreReported(t *testing.T) {
	inWorld(t, func(t *testing.T, w *world) {
		w.Interval = 30 * time.Second
		p := newProxied(t, w, s3test.NewMock())
		p.mock.Fail("list uploads", 3, s3test.Refuse(http.StatusForbidden, "AccessDenied"))
		defer w.startOn(t.Context(), p.bucket)()
		w.pass(25 * time.Minute)
		w.hasProblem("the parts of failed uploads are not removed, because the target refuses the archiver's credentials or permissions")
		w.pass(10 * time.Minute)
		w.hasProblem("")
	})
}
