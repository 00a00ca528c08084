package server

import (
	"cmp"
	"context"
	"io"
	"log/slog"
	"net/http"
	"time"

	"github.com/labstack/echo/v4"

	"github.com/ringkv/ringkv/api"
)

// Backups backs up and restores the whole cluster.
type Backups interface {
	// Backup writes the keys with a prefix. It calls start before the first byte.
	Backup(ctx context.Context, prefix []byte, start func() io.Writer) error
	// Restore restores a backup into the cluster, which must be empty.
	Restore(ctx context.Context, backup io.Reader) (api.Restored, error)
	// Import writes the keys of a backup that begin with prefix, with into in its place. It skips keys that exist.
	Import(ctx context.Context, backup io.Reader, prefix, into []byte) (api.Restored, error)
	// GiveUpRestore ends an interrupted restore.
	GiveUpRestore(ctx context.Context) error
	// Restoring reports whether clients must not use keys and locks, because a backup is being restored.
	Restoring() bool
}

// WithBackups enables backups. Without it, their routes return 503 not_ready.
func WithBackups(b Backups) Option { return func(s *Server) { s.backups = b } }

const (
	// backupStall is how long the other side of a backup may neither send nor take anything.
	backupStall = time.Minute
	// drainTime is how long the rest of a refused backup is read, so that its sender sees the answer and not a broken connection.
	drainTime = 5 * time.Second
)

func (s *Server) backupRoutes() []route {
	return []route{
		{http.MethodPost, api.PathBackup, s.backup},
		{http.MethodPost, api.PathRestore, s.restore},
		{http.MethodDelete, api.PathRestore, s.giveUpRestore},
	}
}

// unlessRestoring refuses requests for keys and locks while a backup is being restored.
func (s *Server) unlessRestoring(path string, handle echo.HandlerFunc) echo.HandlerFunc {
	if rightFor(path) != rightKeys {
		return handle
	}
	return func(c echo.Context) error {
		if s.backups != nil && s.backups.Restoring() {
			return api.ErrRestoring
		}
		return handle(c)
	}
}

func (s *Server) backup(c echo.Context) error {
	r := c.Request()
	q, err := parseQuery(r.URL.RawQuery, backupParams)
	switch {
	case err != nil:
		return err
	case s.backups == nil:
		return api.ErrNotReady
	}
	ctx, long := s.beginLong(c)
	err = s.backups.Backup(ctx, []byte(q.get(api.QueryPrefix)), func() io.Writer {
		h := c.Response().Header()
		h.Set(api.HeaderContentType, api.TypeBackup)
		h.Set("Content-Disposition", `attachment; filename="ringkv.backup"`)
		c.Response().WriteHeader(http.StatusOK)
		return stallingWriter{c.Response(), long}
	})
	err = long.end(err)
	if err != nil && c.Response().Committed {
		s.cfg.Logger.Warn("backup ended early", slog.String("error", redact(err.Error())))
		_ = long.conn.Flush() // the stream says why at its end
	}
	return err
}

// stallingWriter ends the response if the client takes nothing for backupStall.
type stallingWriter struct {
	w    io.Writer
	long *longRequest
}

// Write implements io.Writer.
func (w stallingWriter) Write(p []byte) (int, error) {
	const step = 64 << 10
	for written := 0; ; {
		w.long.allowWrite(backupStall)
		n, err := w.w.Write(p[written:min(len(p), written+step)])
		if written += n; err != nil || written == len(p) {
			return written, err
		}
	}
}

// stallingReader ends the request if the client sends nothing for backupStall.
type stallingReader struct {
	r    io.Reader
	long *longRequest
}

// Read implements io.Reader.
func (r stallingReader) Read(p []byte) (int, error) {
	if err := r.long.allowRead(backupStall); err != nil {
		return 0, err
	}
	return r.r.Read(p)
}

func (s *Server) restore(c echo.Context) error {
	r := c.Request()
	q, err := parseQuery(r.URL.RawQuery, importParams)
	switch {
	case err != nil:
		return err
	case s.backups == nil:
		return api.ErrNotReady
	}
	ctx, long := s.beginLong(c)
	conn, body := long.conn, stallingReader{r.Body, long}
	var done api.Restored
	if prefix, into := q.get(api.QueryPrefix), q.get(api.QueryInto); prefix != "" || into != "" {
		done, err = s.backups.Import(ctx, body, []byte(prefix), []byte(cmp.Or(into, prefix)))
	} else {
		done, err = s.backups.Restore(ctx, body)
	}
	err = long.end(err)
	_ = conn.SetWriteDeadline(time.Now().Add(backupStall))
	if err == nil {
		return s.writeJSON(c, &done)
	}
	_ = conn.EnableFullDuplex()
	s.fail(c, err)
	_ = conn.Flush()
	_ = conn.SetReadDeadline(time.Now().Add(drainTime))
	_, _ = io.Copy(io.Discard, r.Body)
	return nil
}

func (s *Server) giveUpRestore(c echo.Context) error {
	r := c.Request()
	if _, err := parseQuery(r.URL.RawQuery, noParams); err != nil {
		return err
	}
	if s.backups == nil {
		return api.ErrNotReady
	}
	_ = http.NewResponseController(c.Response().Writer).SetWriteDeadline(time.Time{}) // deleting many keys takes long
	ctx, long := s.beginLong(c)
	if err := long.end(s.backups.GiveUpRestore(ctx)); err != nil {
		return err
	}
	return c.NoContent(http.StatusNoContent)
}
