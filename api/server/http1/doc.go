// Package http1 serves simple HTTP/1.1 requests with less CPU time than net/http: see BenchmarkRequest.
//
// A Server accepts the connections of an http.Server. It serves a connection itself as long as all requests on it are simple.
// With the first other request, it passes the connection to net/http, with all bytes that it has read. It takes the connection
// back after some simple requests in a row, since clients keep connections in pools for hours. That saves a node about a tenth
// of the CPU time of a put or get. The Server sends no error response but that of SetFarewell: net/http handles all malformed,
// unusual and slow requests, so that clients see a single HTTP implementation. FuzzSameAsNetHTTP compares the responses of both.
//
// A request is simple if all of this holds:
//   - Its method is GET, HEAD, PUT, POST or DELETE, and the function given to New accepts its path.
//   - The header has arrived at once and has at most 4 KiB and 32 fields.
//   - The body has a declared length, fits into 8 KiB with the header, and arrives within 100 ms. No other request follows
//     it yet.
//   - It has no fields that need special handling, such as Transfer-Encoding, Expect, Upgrade or Connection: close. It does not
//     accept NDJSON.
//
// With TLS the same holds. If a client negotiates HTTP/2, or its handshake fails, its connection goes to net/http at once. On
// platforms without MSG_PEEK, net/http serves all connections.
//
// # Restrictions for handlers
//
// Handlers of simple requests cannot flush, hijack, or send trailers and informational responses. They must not modify
// Request.Header, because each connection caches its last parsed headers. The context of a request ends with the connection, not
// with the request. Handlers may keep the request, its URL and all strings, but not the ResponseWriter or the body's buffer.
//
// # Timeouts
//
// Connections have no timers of their own. One timer checks all of them every 50 ms, or every second while none is busy.
// A connection in the same state as at the last check has been in it for at least that long. The check closes idle
// connections, sets the deadlines of requests that take long, and cancels requests whose client has disconnected,
// once they have run for Server.CloseGrace.
// A new connection that is slow may take ReadHeaderTimeout twice: once here, and once in net/http. The handshake of TLS is part of the
// first request.
package http1
