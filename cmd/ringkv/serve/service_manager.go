package serve

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
)

const (
	// notifyVariable names the socket on which systemd expects messages of a unit with Type=notify: sd_notify(3).
	notifyVariable = "NOTIFY_SOCKET"
	// credentialsVariable names the directory with the files of LoadCredential=.
	credentialsVariable = "CREDENTIALS_DIRECTORY"
	// secretCredential is the name under which a unit passes the cluster's secret.
	secretCredential = "cluster.secret"
)

// notify sends state to the service manager, if one waits for it. Its absence does not stop a node.
func (a *app) notify(log *slog.Logger, state string) {
	path := a.Getenv(notifyVariable)
	if path == "" {
		return
	}
	conn, err := net.Dial("unixgram", path) // a leading @ means an abstract address, here as in sd_notify
	if err == nil {
		_, err = conn.Write([]byte(state))
		_ = conn.Close()
	}
	if err != nil {
		log.Warn("the service manager was not notified", "state", state, "socket", path, "error", err)
	}
}

// secretFromUnit returns the path of the secret file that a systemd unit passes with LoadCredential=, "" if there is none.
func (a *app) secretFromUnit() string {
	dir := a.Getenv(credentialsVariable)
	if dir == "" {
		return ""
	}
	path := filepath.Join(dir, secretCredential)
	if _, err := os.Stat(path); os.IsNotExist(err) {
		return ""
	}
	return path // any other error is reported when the file is read
}
