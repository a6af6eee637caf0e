// Package nodehealth decides which nodes are alive, may lead and may serve clients. Its result is an
// immutable View. Other components use the View and make no judgments of their own.
//
// Machine is a deterministic state machine. It measures time in rounds, which do not advance while
// the process is paused. A node decides only whether a peer is down and how long it is held down.
// Every other state is a node's judgment of itself, which it sends to its peers in a Report.
//
// Start reading in view.go, then machine.go. See also docs/internals/node-health.md.
package nodehealth
