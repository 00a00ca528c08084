// Package serial checks whether a history of transactions is strictly serializable, and explains what is wrong if it is not.
//
// A history is what clients sent and received. Its transactions append unique numbers to lists and read whole lists, as in Elle
// (Kingsbury and Alvaro, 2020). The longest list read of a key is its version order, and all others must be prefixes of it. This gives
// a graph of which transaction must come before which. A cycle in it proves that there is no serial order.
//
// Without a cycle some order agrees with all edges. Take a transaction that read n values of a key. The writers of these values come
// before it, all others after it. A transaction's appends to a key are adjacent, or there is a cycle or G1b. So this order explains
// every read, and the history is strictly serializable.
//
// Limits:
//   - There are no predicates, hence no phantoms.
//   - Appends that nobody reads are not checked. Read everything at the end (CheckFinal).
//   - A system that aborts everything passes. Count the commits.
//   - Time grows with the length of all lists read. Change keys after some hundred appends.
//
// Check and CheckFinal are pure functions. A Recorder records a history from running clients. The package does not depend on
// the system under test.
package serial
