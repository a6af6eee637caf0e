// Package liveness runs the state machine of package nodehealth on a node. It supplies the rounds,
// exchanges reports with the peers, runs the probes and publishes the result on nodectx.Node. It
// makes no decisions.
package liveness
