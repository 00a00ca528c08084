// Package redissource reads the keys of a running Redis or Valkey, in the forms of package keyformat. It sends no write. Its memory
// does not grow with the number of keys.
//
// It takes no snapshot. It returns every key that exists throughout, and may repeat one if the server shrinks its tables meanwhile.
// It never reconnects, because a cursor of SCAN would skip keys on a restarted or another server.
package redissource

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/logging"

	"github.com/ringkv/ringkv/internal/routine"
)

const (
	scanCount = 1000
	// replyTime limits one pipeline, whose size is bounded. The parameter read_timeout of the URL replaces it.
	replyTime = 2 * time.Minute
)

// ErrURL is returned for a URL that cannot be parsed. It quotes nothing, because any part may belong to a password.
var ErrURL = errors.New("want redis://[USER:PASSWORD@]HOST[:PORT][/DATABASE], rediss:// for TLS, or unix:///PATH; " +
	"put a password with special characters into REDISCLI_AUTH")

// IsURL reports whether name stands for a server, and not for a file.
func IsURL(name string) bool {
	scheme, _, ok := strings.Cut(strings.ToLower(name), "://")
	return ok && (scheme == "redis" || scheme == "rediss" || scheme == "unix")
}

// Server is a connection to one server. It must be used by one goroutine.
type Server struct {
	client      *redis.Client
	conn        *redis.Conn
	oneDatabase bool              // the URL names one
	info        map[string]string // from Connect
	noFieldTTLs bool              // the server does not know HPTTL
	written     bool
	notes       []string
}

// New returns the Server with a URL, not yet connected. password applies if the URL has none. Errors: ErrURL.
func New(address, password string) (*Server, error) {
	u, err := url.Parse(address)
	if err != nil || u.Fragment != "" || u.Scheme != "unix" && u.Hostname() == "" {
		return nil, ErrURL
	}
	opts, err := redis.ParseURL(address)
	if err != nil || opts.DB < 0 {
		return nil, ErrURL
	}
	opts.Password = cmp.Or(opts.Password, password)
	opts.ReadTimeout = cmp.Or(opts.ReadTimeout, replyTime)
	opts.Protocol, opts.MaxRetries, opts.DisableIdentity = 2, -1, true
	logging.Disable() // the library would print the errors that it also returns
	client := redis.NewClient(opts)
	oneDatabase := u.Query().Has("db") || u.Scheme != "unix" && strings.Trim(u.Path, "/") != ""
	return &Server{client: client, conn: client.Conn(), oneDatabase: oneDatabase}, nil
}

// String returns the address, without credentials.
func (s *Server) String() string { return "Redis at " + s.client.Options().Addr }

// Close ends the connection. Another goroutine may call it to interrupt a read.
func (s *Server) Close() { _ = s.client.Close() }

// Connect waits until the server has loaded its data. It calls loading once if it has to wait.
func (s *Server) Connect(ctx context.Context, loading func()) (err error) {
	for first := true; ; first = false {
		if s.info, err = s.readInfo(ctx); redis.IsAuthError(err) {
			return fmt.Errorf("give its password in REDISCLI_AUTH, and a user as redis://USER@HOST: %w", err)
		}
		if err != nil {
			return fmt.Errorf("check the address, the server's log, and whether it needs rediss:// for TLS: %w", err)
		}
		if s.info["loading"] != "1" {
			return nil
		}
		if first {
			loading()
		}
		if !routine.Sleep(ctx, 100*time.Millisecond) {
			return ctx.Err()
		}
	}
}

func (s *Server) readInfo(ctx context.Context) (map[string]string, error) {
	text, err := s.conn.Info(ctx).Result()
	info := make(map[string]string)
	for line := range strings.Lines(text) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), ":")
		info[name] = value
	}
	return info, err
}

// Partial returns why the server may have only a part of the data, "" if there is no sign of that.
func (s *Server) Partial() string {
	switch {
	case s.info["cluster_enabled"] == "1":
		return "it is one node of a Redis Cluster: import from each primary with --allow-partial"
	case s.info["master_link_status"] == "down":
		return "it is a replica without a link to its primary: import from the primary, or add --allow-partial"
	}
	return ""
}

// databases returns the number of keys in each database that has some.
func (s *Server) databases() map[int]int64 {
	sizes := make(map[int]int64)
	for name, value := range s.info {
		var (
			db   int
			keys int64
		)
		if _, err := fmt.Sscanf(name+" "+value, "db%d keys=%d", &db, &keys); err == nil {
			sizes[db] = keys
		}
	}
	return sizes
}

func (s *Server) selects(db int) bool { return !s.oneDatabase || db == s.client.Options().DB }

// Size returns about how many keys Read will find.
func (s *Server) Size() (keys int64) {
	for db, n := range s.databases() {
		if s.selects(db) {
			keys += n
		}
	}
	return keys
}

// Notes returns what Read has left out or may surprise.
func (s *Server) Notes() []string { return s.notes }

// Read calls each for all keys, up to the first error. It puts prefix in front of each key, within its database.
func (s *Server) Read(ctx context.Context, prefix string, each func(*Key) error) error {
	sizes := s.databases()
	for _, db := range slices.Sorted(maps.Keys(sizes)) {
		if !s.selects(db) {
			s.notes = append(s.notes, fmt.Sprintf("not imported: the %d keys of database %d, because the URL names another", sizes[db], db))
		} else if err := s.readDatabase(ctx, db, prefix, each); err != nil {
			return fmt.Errorf("database %d: %w", db, err)
		}
	}
	after, err := s.readInfo(ctx)
	if err != nil {
		return err
	}
	s.noteWrites(after)
	if n, _ := strconv.Atoi(after["number_of_functions"]); n > 0 {
		s.notes = append(s.notes, fmt.Sprintf("not imported: %d functions", n))
	}
	return nil
}

// Written reports whether Read knows that clients have written to the server meanwhile, in any database.
func (s *Server) Written() bool { return s.written }

// noteWrites compares the server's count of changes with that at Connect. A save subtracts the changes that it contains.
func (s *Server) noteWrites(after map[string]string) {
	const changes = "rdb_changes_since_last_save"
	was, _ := strconv.ParseInt(s.info[changes], 10, 64)
	is, err := strconv.ParseInt(after[changes], 10, 64)
	differs := func(name string) bool { return after[name] != s.info[name] }
	saved := differs("rdb_last_save_time") // in seconds, so it can miss a save; Redis 7 also counts them
	// A save that began after Connect contains all earlier changes.
	s.written = is > was || is > 0 && saved && s.info["rdb_bgsave_in_progress"] == "0"
	const unknown = "warning: cannot tell whether clients wrote to Redis while it was read, because "
	switch {
	case s.written:
		s.notes = append(s.notes, "warning: clients wrote to Redis while it was read, and their changes may be missing")
	case err != nil:
		s.notes = append(s.notes, unknown+"its INFO has no count of changes")
	case saved || is < was || differs("rdb_saves"):
		s.notes = append(s.notes, unknown+"it saved meanwhile: unless its writers were stopped, import again")
	}
}

func (s *Server) readDatabase(ctx context.Context, db int, prefix string, each func(*Key) error) error {
	if db != s.client.Options().DB { // databases are read in ascending order, and some hosted servers lack SELECT
		if err := s.conn.Select(ctx, db).Err(); err != nil {
			return err
		}
	}
	for cursor := uint64(0); ; {
		names, next, err := s.conn.Scan(ctx, cursor, "", scanCount).Result()
		if err != nil {
			return err
		}
		page := make([]*Key, len(names))
		for i, name := range names {
			page[i] = newKey(db, prefix, name)
		}
		if err := s.readPage(ctx, page, each); err != nil || next == 0 {
			return err
		}
		cursor = next
	}
}
