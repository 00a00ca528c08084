// Package measure measures what clusters of real ringkv processes cost in CPU time, memory and disk space. Each test is skipped unless
// its flag is given, and a skipped test builds nothing. docs/benchmarks.md, docs/benchmarks-internals.md and scripts/performance.sh have
// the commands.
package measure
