// Package racetest suppresses the known data races in dependencies, which .ci/race-suppressions
// lists. Tests that start the gRPC transport import it for its side effect. It has no effect
// without the race detector.
package racetest
