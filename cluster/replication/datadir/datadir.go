// Package datadir knows the layout of a node's data directory and keeps the node's identity in it.
//
//	node.json     UUID, name, cluster ID, node number, checksum: written first, and again when the node becomes a member
//	forming.json  promises and votes while a cluster is formed with --expect (cluster/members/formation); fsync before each answer
//	log/          raft log of all groups (storage/raftlog); fsync before a node acknowledges
//	data/         state machines (storage/badgerdb); fsync about once a second
//	changes/      recent changes for watchers (storage/changelog); no fsync
//	snap/         received snapshots (cluster/replication/transfer); verified and synced before raft hears of them
//	replaced/     former state of replicas that differed from the others (cluster/repair/selfcheck); for people, no node reads it
//	damaged/      damaged tables (storage/badgerdb), until no replica lacks their keys; read by cluster/repair/offline
//	scratch/      a stand-in for data/, while a migration reads the cluster state (cluster/members/migration)
//	conflict.txt  why the node must not start: its log conflicts with a leader's (cluster/members/local); fsync before it stops
package datadir

import (
	"fmt"
	"os"
	"path/filepath"

	"github.com/ringkv/ringkv/internal/codec"
)

// RaftLog is the directory of the raft log.
func RaftLog(dir string) string { return filepath.Join(dir, "log") }

// Engine is the directory of the storage engine.
func Engine(dir string) string { return filepath.Join(dir, "data") }

// Changes is the directory of the change log.
func Changes(dir string) string { return filepath.Join(dir, "changes") }

// Snapshots is the directory of received snapshots.
func Snapshots(dir string) string { return filepath.Join(dir, "snap") }

// Replaced is the directory of the former state of replicas that differed from the others.
func Replaced(dir string) string { return filepath.Join(dir, "replaced") }

// Damaged is the directory of the damaged tables that the engine has set aside.
func Damaged(dir string) string { return filepath.Join(dir, "damaged") }

// Scratch is the directory in which a migration opens a stand-in for the engine.
func Scratch(dir string) string { return filepath.Join(dir, "scratch") }

// Conflict is the file that keeps a node from starting after it has found that its log conflicts with a leader's.
func Conflict(dir string) string { return filepath.Join(dir, "conflict.txt") }

// Clear removes the data of a node that never became a member. Its identity stays.
func Clear(dir string) error {
	for _, d := range []string{RaftLog(dir), Engine(dir), Snapshots(dir), Changes(dir)} {
		if err := os.RemoveAll(d); err != nil {
			return fmt.Errorf("clear unfinished storage: %w", err)
		}
	}
	return nil
}

// Checksum is the CRC-32C of b in hex, as the files of this directory store it.
func Checksum(b []byte) string {
	return fmt.Sprintf("%08x", codec.Checksum(b))
}
