package target

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/iotest"
	"testing/synctest"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/ringkv/ringkv/internal/test/s3test"
	"github.com/ringkv/ringkv/internal/test/tier"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func environment(pairs ...string) func(string) string {
	return func(name string) (value string) {
		for _, pair := range pairs {
			if v, ok := strings.CutPrefix(pair, name+"="); ok {
				value = v
			}
		}
		return value
	}
}

// openBucket returns a bucket that can connect only to the given servers of the test.
func openBucket(t *testing.T, url string, env []string, servers ...string) Target {
	b, err := NewBucket(url, environment(env...), func(ctx context.Context, network, addr string) (net.Conn, error) {
		if !slices.Contains(servers, addr) {
			t.Errorf("a connection to %s was prevented", addr)
			return nil, errors.ErrUnsupported
		}
		return new(net.Dialer).DialContext(ctx, network, addr)
	})
	must(t, err)
	return b
}

func list(t *testing.T, target Target) map[string]int64 {
	t.Helper()
	files := map[string]int64{}
	for folders := []string{""}; len(folders) > 0; folders = folders[1:] {
		must(t, target.List(t.Context(), folders[0], func(name string, size int64) {
			if _, twice := files[name]; twice {
				t.Errorf("%s is listed twice", name)
			}
			if strings.HasSuffix(name, "/") {
				folders = append(folders, name)
			} else {
				files[name] = size
			}
		}))
	}
	return files
}

// keepsContract checks a target without files. large is the size of its largest file.
func keepsContract(t *testing.T, target Target, large int) {
	ctx, random := t.Context(), make([]byte, large)
	rand.NewChaCha8([32]byte{}).Read(random)
	want := map[string]int64{}
	if _, err := target.Get(ctx, "top"); !errors.Is(err, fs.ErrNotExist) || len(list(t, target)) > 0 {
		t.Fatalf("an empty target: %v, %v", err, list(t, target))
	}
	for i, size := range []int{1, 1000, min(singlePut, large), large} {
		name := fmt.Sprint("2030-01-31/", i)
		if i == 0 {
			name = "top"
		}
		cut := io.MultiReader(bytes.NewReader(random[:size]), iotest.ErrReader(io.ErrUnexpectedEOF))
		if err := target.Put(ctx, name, cut, 0); err == nil || !maps.Equal(list(t, target), want) {
			t.Fatalf("a source that is cut after %d bytes: %v, %v", size, err, list(t, target))
		}
		must(t, target.Put(ctx, name, struct{ io.Reader }{bytes.NewReader(random[:size])}, 0))
		want[name] = int64(size)
		in, err := target.Get(ctx, name)
		must(t, err)
		got, err := io.ReadAll(in)
		if in.Close(); err != nil || !bytes.Equal(got, random[:size]) {
			t.Errorf("%d of %d bytes came back, or others: %v", len(got), size, err)
		}
	}
	for _, after := range []string{"2030-01-30/9", "2030-01-31/1", "2030-01-31/3", "2030-02-01/0"} {
		got, later := map[string]int64{}, maps.Clone(want)
		maps.DeleteFunc(later, func(name string, _ int64) bool { return name <= after })
		must(t, target.ListAfter(ctx, after, func(name string, size int64) { got[name] = size }))
		if !maps.Equal(got, later) {
			t.Errorf("after %s: %v, want %v", after, got, later)
		}
	}
	in, err := target.GetFrom(ctx, "2030-01-31/1", 990)
	must(t, err)
	end, err := io.ReadAll(in)
	if in.Close(); err != nil || !bytes.Equal(end, random[990:1000]) {
		t.Errorf("the last 10 bytes: %x, %v", end, err)
	}
	if got := list(t, target); !maps.Equal(got, want) {
		t.Errorf("files %v, want %v", got, want)
	}
	for name := range want {
		must(t, target.Delete(ctx, name))
		must(t, target.Delete(ctx, name))
	}
	if got := list(t, target); len(got) > 0 {
		t.Errorf("files after their deletion: %v", got)
	}
}

func TestDirectory(t *testing.T) {
	root := filepath.Join(t.TempDir(), "new", "archive")
	d, err := Parse(root, environment())
	must(t, err)
	if err := d.Put(t.Context(), "2030-01-31/file", strings.NewReader("x"), 0); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("a directory that has vanished is created again: %v", err)
	}
	keepsContract(t, d, 100_000)
	if entries, err := os.ReadDir(root); err != nil || len(entries) > 0 {
		t.Errorf("left in the directory: %v, %v", entries, err)
	}
}

func TestAbandonedFilesAreDeleted(t *testing.T) {
	root := t.TempDir()
	for name, age := range map[string]time.Duration{partialPrefix + "old": time.Hour, partialPrefix + "new": 0, "other": time.Hour} {
		must(t, os.WriteFile(filepath.Join(root, name), nil, 0o600))
		must(t, os.Chtimes(filepath.Join(root, name), time.Time{}, time.Now().Add(-age)))
	}
	d, _ := Parse(root, environment())
	must(t, d.Put(t.Context(), "top", strings.NewReader("x"), 0))
	must(t, d.RemoveAbandoned(t.Context(), anyName))
	left, _ := fs.Glob(os.DirFS(root), "*")
	if want := []string{partialPrefix + "new", "other", "top"}; !slices.Equal(left, want) {
		t.Errorf("files %v, want %v", left, want)
	}
	if info, err := os.Stat(filepath.Join(root, "top")); err != nil || info.Mode().Perm() != 0o600 {
		t.Errorf("%v, %v", info.Mode(), err)
	}
}

func TestBucket(t *testing.T) {
	tier.Long(t)
	s := s3test.Start(t)
	open := func(url string, env ...string) Target {
		return openBucket(t, url, append(s3test.Env(), env...), s.Addr)
	}
	must(t, open(s.URL("shop/old-ringkv")).Put(t.Context(), "top", strings.NewReader("beside"), 0))
	keepsContract(t, open(s.URL("shop/old")), minPart+1)

	removesAbandoned(t, open(s.URL("shop/old")).(*bucket))

	top := open("s3://"+s3test.Bucket, "AWS_ENDPOINT_URL=http://"+s.Addr) // and the region is looked up
	if files := list(t, top); !maps.Equal(files, map[string]int64{"shop/old-ringkv/top": 6}) {
		t.Errorf("the whole bucket: %v", files)
	}
	for want, c := range map[string]struct {
		target Target
		kind   error
	}{
		"check the credentials": {open(s.URL("x"), "AWS_SECRET_ACCESS_KEY=wrong"), fs.ErrPermission},
		"create it":             {open(strings.Replace(s.URL("x"), s3test.Bucket, "missing", 1)), fs.ErrInvalid},
		"check the region":      {open(strings.Replace(s.URL("x"), "us-east-1", "eu-west-1", 1)), fs.ErrInvalid},
	} {
		_, err := c.target.Get(t.Context(), "top")
		if !errors.Is(err, c.kind) || !strings.Contains(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}

	// The role's credentials come from a server of this test, as they do in a container.
	var asked atomic.Int32
	role := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		asked.Add(1)
		fmt.Fprintf(w, `{"AccessKeyId":%q,"SecretAccessKey":%q,"Expiration":"2999-01-01T00:00:00Z"}`, s3test.AccessKey, s3test.SecretKey)
	}))
	defer role.Close()
	for _, name := range []string{"AWS_WEB_IDENTITY_TOKEN_FILE", "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI", "AWS_CONTAINER_AUTHORIZATION_TOKEN_FILE"} {
		t.Setenv(name, "")
	}
	t.Setenv("AWS_CONTAINER_CREDENTIALS_FULL_URI", role.URL)
	servers := []string{s.Addr, role.Listener.Addr().String()}
	if _, err := openBucket(t, s.URL("x"), []string{"AWS_ACCESS_KEY_ID=a", "AWS_SECRET_ACCESS_KEY=b"}, servers...).Get(t.Context(), "top"); err == nil || asked.Load() > 0 {
		t.Errorf("wrong credentials: %v, and the role was asked %d times", err, asked.Load())
	}
	if files := list(t, openBucket(t, s.URL("shop")+"&credentials=role", nil, servers...)); len(files) != 1 || asked.Load() != 1 {
		t.Errorf("with the role: %v, asked %d times", files, asked.Load())
	}
}

// removesAbandoned sends each request about incomplete uploads.
func removesAbandoned(t *testing.T, b *bucket) {
	ctx := t.Context()
	u := upload{bucket: b, uploadID: uploadID{key: b.prefix + "2030-01-31/killed"}}
	var err error
	u.id, err = b.client.NewMultipartUpload(ctx, b.name, u.key, minio.PutObjectOptions{})
	must(t, err)
	var listed []string
	must(t, b.RemoveAbandoned(ctx, func(name string) bool {
		listed = append(listed, name)
		return true
	}))
	if !slices.Equal(listed, []string{"2030-01-31/killed"}) {
		t.Errorf("uploads %q", listed)
	}
	must(t, u.addPart(ctx, []byte("x")))
	must(t, b.abortIfIdle(ctx, u.uploadID))
	must(t, u.addPart(ctx, []byte("the upload was spared")))
	must(t, b.abort(ctx, u.uploadID))
	must(t, b.abort(ctx, u.uploadID))
	must(t, b.abortIfIdle(ctx, u.uploadID))
}

func TestBucketAsksForARange(t *testing.T) {
	s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		http.ServeContent(w, r, "", time.Now(), strings.NewReader("0123456789"))
	}))
	defer s.Close()
	b := openBucket(t, "s3://backups?region=r&endpoint="+s.URL, s3test.Env(), s.Listener.Addr().String())
	in, err := b.GetFrom(t.Context(), "file", 7)
	must(t, err)
	defer in.Close()
	if end, err := io.ReadAll(in); err != nil || string(end) != "789" {
		t.Errorf("the end of the file: %q, %v", end, err)
	}
}

func TestSilentServerIsLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		defer theirs.Close()
		go theirs.Read(make([]byte, 1))
		conn := stallingConn{ours, maxStall}
		if _, err := conn.Write([]byte("x")); err != nil {
			t.Fatal(err)
		}
		_, readErr := conn.Read(make([]byte, 1))
		if _, err := conn.Write([]byte("x")); !errors.Is(err, os.ErrDeadlineExceeded) || !errors.Is(readErr, os.ErrDeadlineExceeded) {
			t.Errorf("read: %v, write: %v", readErr, err)
		}
	})
}

// Parse sends no request, so the host here is never asked.
func TestBadTargets(t *testing.T) {
	file := filepath.Join(t.TempDir(), "file")
	must(t, os.WriteFile(file, nil, 0o600))
	const at = "endpoint=http://127.0.0.1:1"
	for text, want := range map[string]string{
		"": "is empty", file: "no directory", file + "/below": "no directory",
		"safe:/srv/ringkv": "on this machine", "backup@safe:ringkv": "on this machine", "~/ringkv": "full path",
		"gs://bucket/path":                        "neither a directory nor",
		"s3:/bucket":                              "neither a directory nor",
		"s3://?" + at:                             "no name of a bucket",
		"s3://127.0.0.1:9000/bucket?" + at:        "no name of a bucket",
		"s3://id:hunter2@bucket/path?" + at:       "Credentials go into",
		"s3://bucket?endpoint=":                   "needs one value",
		"s3://bucket?endpoint=127.0.0.1:1":        "must be https://",
		"s3://bucket?" + at + "/bucket":           "must be https://",
		"s3://bucket?secret=hunter2&" + at:        `unknown parameter "secret"`,
		"s3://bucket?credentials=hunter2&" + at:   "can only be role",
		"s3://bucket/without/credentials?" + at:   "set AWS_ACCESS_KEY_ID",
		"s3://bucket?region=a&region=b&" + at:     "needs one value",
		"s3://bucket?endpoint=http://a:hunter2@b": "must be https://",
	} {
		if _, err := Parse(text, environment()); err == nil || !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), "hunter2") {
			t.Errorf("%q: %v, want %q", text, err, want)
		}
	}
}

func TestColonsInPaths(t *testing.T) {
	for _, text := range []string{"C:/safe", "2030-01-31T14:00", "./safe:/ringkv", "mnt/backup@safe:ringkv"} {
		_, err := Parse(text, environment())
		must(t, err)
	}
}

// The sizes are those of "Requests" in ../DESIGN.md.
func TestPartsOfTheManual(t *testing.T) {
	const largestPart, podMemory = 5 << 30, 512 << 20
	if fits, exceeds := partSize(32000<<30), partSize(32000<<30+1); fits > largestPart || exceeds <= largestPart {
		t.Errorf("parts of %d and %d bytes around 31.25 TiB", fits, exceeds)
	}
	if largest := int64(podMemory/5*4-besidePart) * maxParts; largest>>40 != 3 {
		t.Errorf("the pod's largest file has %d GiB, want 3 TiB", largest>>30)
	}
}

func TestPartsHoldTheFile(t *testing.T) {
	for _, estimate := range []int64{0, 100 << 30, 100<<30 + 1, 3 << 40} {
		if size := partSize(estimate); int64(size)*10_000 < estimate*3/2 || estimate <= 100<<30 && size != minPart {
			t.Errorf("parts of %d bytes for %d", size, estimate)
		}
	}
}

// The cluster tells archivers without a restore point apart by their locations, even if their targets read the same.
func TestLocation(t *testing.T) {
	cwd := t.TempDir()
	t.Chdir(cwd)
	env := map[string]string{"AWS_ACCESS_KEY_ID": "id", "AWS_SECRET_ACCESS_KEY": "secret", "AWS_ENDPOINT_URL": "https://a.example"}
	for text, want := range map[string]string{
		"./archive/":        filepath.Join(cwd, "archive"),
		"s3://backups/shop": "s3://backups/shop at a.example",
		"s3://backups/shop?region=r&endpoint=http://b.example:9000": "s3://backups/shop at b.example:9000",
	} {
		parsed, err := Parse(text, func(name string) string { return env[name] })
		must(t, err)
		if got := parsed.Location(); got != want {
			t.Errorf("%s is at %q, want %q", text, got, want)
		}
	}
}
