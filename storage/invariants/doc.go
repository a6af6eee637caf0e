// Package invariants switches on assertions about internal state, like Pebble's
// internal/invariants. They run in tests, in race builds and in the simulator. A release pays one
// predictable branch:
//
//	if invariants.Enabled() && w.inFlight < 0 {
//		invariants.Failf("send window has %d bytes in flight", w.inFlight)
//	}
//
// A check must not change any state, or a release would behave differently from its tests.
// Conditions that input or a peer can violate need real error handling instead.
//
// The switch is a variable, because a build tag would make the test suites compile every package
// twice. The package has no dependencies in this module, and every layer may import it.
package invariants
