// Package sim runs a whole cluster in one goroutine from one seed: the workers, replicas, logs, state machines, transaction service
// and control loop of the real node, on simulated disks, network and clock. It injects faults, and then checks what the clients saw
// and what the disks hold.
//
// It must not repeat a rule of the cluster: it runs the real packages, and checks only what package storage and the API
// promise. The same Config gives the same run, event by event. DESIGN.md says what is simulated and what is checked.
package sim
