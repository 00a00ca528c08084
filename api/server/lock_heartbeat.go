package server

import (
	"net/http"
	"time"

	"github.com/labstack/echo/v5"

	"github.com/ringkv/ringkv/api"
)

// Proxies cut a request that is silent for too long, and its client then loses its place in the queue of a lock. Only bytes of the body
// pass all proxies: some take an interim response for the final one. So the status has to be sent before it is known. A client must ask for
// that with api.HeaderHeartbeat, since any other would take the 202 for its lock.

// startHeartbeats begins the response after api.LockHeartbeat, and keeps it alive. The caller must not use r until stop has returned. After
// that it responds as usual: if the response has begun, only the body is sent.
func startHeartbeats(r *echo.Response) (stop func()) {
	stopped, ended := make(chan struct{}), make(chan struct{})
	timer := time.AfterFunc(api.LockHeartbeat, func() {
		defer close(ended)
		w := r.ResponseWriter
		r.ResponseWriter = begunResponse{w}
		w.Header()[api.HeaderContentType] = valueJSON
		w.Header()[headerNoSniff] = valueNoSniff
		w.Header().Set(headerBuffering, "no")
		w.WriteHeader(http.StatusAccepted)
		sendHeartbeats(w, stopped)
	})
	return func() {
		if close(stopped); !timer.Stop() {
			<-ended
		}
	}
}

// sendHeartbeats ignores errors: net/http ends the context of a request whose connection has failed.
func sendHeartbeats(w http.ResponseWriter, stopped <-chan struct{}) {
	for {
		_, _ = w.Write([]byte{'\n'})
		_ = http.NewResponseController(w).Flush()
		select {
		case <-stopped:
			return
		case <-time.After(api.LockHeartbeat):
		}
	}
}

// begunResponse is a response whose status has been sent. Metrics and the audit log get the status that it drops.
type begunResponse struct{ http.ResponseWriter }

func (begunResponse) WriteHeader(int) {}

// Unwrap is for http.ResponseController.
func (b begunResponse) Unwrap() http.ResponseWriter { return b.ResponseWriter }
