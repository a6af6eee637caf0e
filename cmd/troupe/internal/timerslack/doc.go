// Package timerslack lets the kernel end short sleeps of a node's threads late, so that they wake less
// often (ADR 62). What ends a wait for the network, the disk or another thread comes as soon as
// before.
package timerslack

import "time"

// Slack is by how much a sleep may be longer than was asked for, and so a timer late.
const Slack = time.Millisecond
