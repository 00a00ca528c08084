// Package admission decides when the requests of a node's clients start. It has no I/O, and never changes what a request does.
//
// Work is an estimate of CPU time on all nodes, in units of 30 µs. A running request holds a Share of the node's bound on work. Other
// requests wait in the queue of their Client. A Gate guarantees:
//
//   - Bounded: a request starts only while the shares add up to less than the bound. The bound follows the node's cores and the time that
//     a commit takes without queues, so distance and slow disks do not lower the rate.
//   - Fair: the client with the least work running goes next, and clients with equal work take turns. The requests of one client start in
//     their order. No request is too large to start.
//   - Waiting is no work: Share.Release returns the share of a small request that waits for something else. Waits that nobody reports,
//     as for a frozen node, show when a request takes much longer than the recent ones of its client. Its share then expires, and so does
//     that of a large request. A request that has lost its share goes on, and never queues again.
//   - A client with a limit gets that much work a second, with a burst of one second. A request starts while any allowance is left, so a
//     large one delays those behind it.
//   - A request that Enter refuses has not started.
//
// Two rules soften the bound. A client that is alone may run several times as much, since deep queues then delay nobody else and make
// larger batches. A client that runs little does not wait for the end of a large request: it uses a second bound, the express lane.
package admission
