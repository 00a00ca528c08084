// Package keyformat defines the conventions for stored keys and values on which nodes, clients and commands must agree: the media type
// of a value, the keys of a consumer group, the text of an access token, and the types and databases of Redis.
//
// It has no state and does no I/O. Stored data depends on these formats, so no release may change one.
package keyformat
