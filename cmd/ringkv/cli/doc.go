// Package cli owns what all commands of ringkv share: the streams and variables of the process, the flags and credentials of a client,
// exit codes, output, and the rules for arguments.
//
// It has no command, and imports no package that has one. A helper belongs here only if two of those packages use it.
package cli
