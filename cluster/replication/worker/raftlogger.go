package worker

import (
	"fmt"
	"log/slog"

	"go.etcd.io/raft/v3"

	"github.com/ringkv/ringkv/ring"
)

// raftLogger passes raft's log on. raft's info messages are dropped and its warnings become debug messages, since a node has
// hundreds of groups. A panic means a broken invariant, and stays a panic.
type raftLogger struct {
	log   *slog.Logger
	group ring.PartitionID
}

var _ raft.Logger = raftLogger{}

func (l raftLogger) Debug(...any)          {}
func (l raftLogger) Debugf(string, ...any) {}
func (l raftLogger) Info(...any)           {}
func (l raftLogger) Infof(string, ...any)  {}
func (l raftLogger) Warning(v ...any)      { l.log.Debug(fmt.Sprint(v...), "partition", l.group) }
func (l raftLogger) Warningf(f string, v ...any) {
	l.log.Debug(fmt.Sprintf(f, v...), "partition", l.group)
}
func (l raftLogger) Error(v ...any) { l.log.Error(fmt.Sprint(v...), "partition", l.group) }
func (l raftLogger) Errorf(f string, v ...any) {
	l.log.Error(fmt.Sprintf(f, v...), "partition", l.group)
}
func (l raftLogger) Fatal(v ...any)            { l.Panic(v...) }
func (l raftLogger) Fatalf(f string, v ...any) { l.Panicf(f, v...) }
func (l raftLogger) Panic(v ...any) {
	panic(fmt.Sprintf("raft: partition %d: %s", l.group, fmt.Sprint(v...)))
}
func (l raftLogger) Panicf(f string, v ...any) {
	panic(fmt.Sprintf("raft: partition %d: %s", l.group, fmt.Sprintf(f, v...)))
}
