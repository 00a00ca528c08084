// Package client is the Go SDK of ringkv. docs/go-sdk.md explains how to use it.
//
//	c, err := client.New(client.Config{Nodes: []string{"127.0.0.1:8081", "127.0.0.1:8082"}})
//	defer c.Close()
//	res, err := c.Put(ctx, "greeting", []byte("hello"), client.IfAbsent())
//	item, err := c.Get(ctx, "greeting")
//
// A Client learns the partitions and their leaders in the background, and sends each request to the leader of its key.
// This knowledge only saves a hop: any node answers any request. With one partition, other nodes get some of the
// transactions while the leader is busy. The package must not import a server.
//
// Keys are strings that may hold any bytes. Values are byte slices that belong to the caller before and after the call.
//
// # Guarantees
//
// A write is sent again only if its first copy had no effect and cannot have one later. If a write may have had an
// effect, or may have one later, the error matches ErrUnknownOutcome. If it matches any other error, nothing was
// changed.
//
// An unconditional Put or Delete with an unknown outcome may take effect later, and undo a newer write. Neither a retry
// nor reading the key and writing with IfMatch prevents that. So give every write that you may retry an IdempotencyKey,
// or IfMatch with a version, from its first attempt on. For transactions, ExactlyOnce avoids the problem.
//
// A call ends when its context does. Close returns after the last goroutine of the Client has ended.
//
// # Concurrent calls
//
// Concurrent calls of Get, Put and Delete to one node share requests, unless Config.NoMerge is set. Each keeps its own context, error and
// retries. A shared request ends right after its last call. GetMany and PutMany send the keys of one caller together.
//
// # Retries
//
//	result of an attempt                     read                     write
//	no connection                            next node                next node
//	request sent, no complete answer         retry                    ErrUnknownOutcome
//	outcome "aborted", retryable             retry                    retry
//	outcome "aborted", not retryable         error; retry after 5xx   error
//	outcome "unknown"                        retry                    ErrUnknownOutcome
//	429 without a problem document           retry                    retry
//	408 or 5xx without a problem document    retry                    ErrUnknownOutcome
//	other 4xx without a problem document     error                    error
//	context ended                            error                    ErrUnknownOutcome if the request was sent
//
// A write keeps a fifth of the time until its deadline for the answer, at most 3s. It asks the node to finish before that, and reports a
// refusal instead of beginning an attempt that is too late.
//
// A node whose process is stopped or hangs still accepts connections. So a read asks another node after Config.ReadTimeout. A write is
// sent only to a node that has answered within the last second, or answers GET /healthz now. During a transaction, a watch or a wait
// for a lock the client checks the node, and gives it up after two unanswered checks.
//
// # Addresses
//
// The client's cluster is that of the first of Config.Nodes that responds. The client skips an address that leads to another program or
// cluster. It follows another cluster only if none of Config.Nodes responds for its own, as after a rebuild.
//
// The client verifies each connection to an address that it has learned. A Config.HTTPClient reconnects unseen, so with it an address
// is verified after a failure or a second of silence. If the address passes to another cluster within that second, and a proxy removes
// the header Ringkv-Cluster, requests can arrive there. Set Config.Direct to exclude that.
//
// # Transactions, locks and watches
//
// Transact runs conditions and operations that are known in advance. Txn runs a function that reads and writes, and
// repeats it if something that it has read was changed. Update does that for a single key.
//
// Patch and AddField change members of JSON values, and IfField tests them. Append adds an entry to a journal, and Follow yields the
// entries in order. docs/ledgers.md explains both.
//
// Lock acquires a lock and renews it; Lost reports that it may have expired. A transaction with IfLock fails once the
// lock is lost, also if its process did not notice that.
//
// Watch returns the changes below a prefix, without gaps and repetitions. It continues at another node if its node
// fails, and WatchFrom continues after a restart of the program. WatchInitial begins with the current state, and WatchKey
// watches one key. Mirror keeps a live copy of the keys below a prefix.
//
// PutEphemeral writes a key that lives as long as the client. WithPrefix confines a client to a part of the keys.
//
// # Indexes
//
// CreateIndex makes the cluster order the keys below a prefix by fields of their JSON values. Query and QueryPage read them in that order.
//
// # Totals and filters
//
// Totals counts and sums records on the nodes, exactly and at one point in time. A Filter selects the records of a total, a listing or a
// query by their fields. Config.OnMisfits learns of records that a result lacks because a field does not fit its type.
//
// # Errors
//
// Every failed call returns an *Error. It wraps the sentinels of package api, the most common of which are also declared
// here, and the *api.Problem if a node answered.
package client
