// Package admission decides when the requests of a node's clients start. It has no I/O, and never changes what a request does.
//
// Work is an estimate of CPU time on all nodes, in units of 30 µs. A running request holds a Share of the node's bound on work. Other
// requests wait in the queues of their Client. A request that Gate.Enter refuses has not started. The rules are:
//
//  1. Bound. A request starts while the shares add up to less than the bound. The bound follows the node's cores and the time that a commit
//     takes without queues, so distance and slow disks do not lower the rate.
//  2. Equal part. A request also starts if its client then has at most an equal part of the bound. So a modest client does not wait for the
//     end of another client's large request.
//  3. Size. A request of up to 16 units counts as at most 4, because small requests get cheaper in batches. A transaction of up to 64 units
//     counts a quarter. No share exceeds the bound divided by the cores, of which at least two count. So no request is too large to start,
//     and large requests use all cores.
//  4. Turns. The client with the least work running goes next. The names of a client take turns, and so do its kinds of request.
//  5. Waiting is no work. A share ends with its request, by Share.Release, or when it expires. The request then goes on, and never queues
//     again.
//  6. Limit. A client with a limit gets that much work a second, with a burst of one second. A request starts while any allowance is left,
//     so a large one delays those behind it. Until a client's first request of a kind has ended, the gate reserves a second's allowance for
//     each.
//  7. Renewals never wait, but count towards the limit.
//  8. Patience. The gate refuses a waiting request about 1 s before its timeout, and within 1 s if the limit cannot admit it in time.
//
// The queues have no limit of their own. A waiting request keeps a connection, and each client has only its share of those.
package admission
