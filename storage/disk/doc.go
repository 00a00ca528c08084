// Package disk has the operations on a node's files that depend on the operating system. It syncs files and directories, replaces a file
// atomically, locks a directory against other processes, and measures free space.
//
// A sync that the file system refuses is an error. Package userfile is more lenient, for the directories that users name.
package disk
