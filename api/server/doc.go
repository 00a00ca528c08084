// Package server implements the HTTP API of a node. It decodes requests, calls a Store, Transactor or Watches, and
// encodes the answers. It reports partitions and replicas, and passes on the requests that change them, but package cluster places and
// replicates them. It is the only importer of echo and of the Prometheus client.
//
// Package http1 answers small requests to most routes; net/http answers the others. Both call the same handlers. Each
// resource has a handler type with the parts that it needs. routes.go has the table of all routes, which a test compares with
// openapi.yaml. dispatch.go has what all requests pass through.
//
// A Server needs a Store, which a cluster node and package clienttest both implement. NewForNode also gives it the concrete node, which
// the routes that only a real cluster has call directly. The type node converts the node's results and errors to those of package api.
//
// # Guarantees
//
// Keys are exact. The router matches the escaped path and never cleans it. The key is the rest of url.URL.Path, which
// net/http has decoded once. Parameters of echo are not used, because they do not distinguish a%2Fb from a%252Fb.
//
// A write reaches the Store only after its whole body has arrived.
//
// An error says that nothing happened only if the Store was not called or reported that itself. After a timeout, a panic
// or an unknown error, the outcome of a write is unknown. If an error matches several sentinels, one with an unknown
// outcome takes precedence.
//
// Keys and values belong to the Store for ever and are never pooled: a request that has timed out may still wait in a
// queue of the node. Only buffers for answers are pooled.
//
// # Limits
//
// Memory per request is bounded: see Config and the constants of package api. A large body takes its memory from the pool Clients
// of the node's memory budget (package budget). If that pool is used up, the request waits, and then gets 503.
//
// At most MaxConns connections of clients are open, because the storage needs files too, and a node that cannot open a file has to
// stop. Connections without an accepted request have a limit of their own, so that they keep no client out: see conns.Limiter. Health and
// metrics are served on those too.
//
// Requests for keys wait for admission: see admission.go.
//
// No late write begins for a client that has left: see DESIGN.md. A transaction that has begun continues if its client disconnects. Its
// context ends 2 s after its timeout, or with the server.
//
// Shutdown closes idle connections, ends all watches with a cursor, and waits for running requests until its context ends.
// Then it cancels them. It returns after the last goroutine of a connection.
package server
