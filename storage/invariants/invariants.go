package invariants

import (
	"fmt"
	"testing" //nolint:depguard // only for Testing, which registers no flags
)

var enabled = raceBuild || testing.Testing()

// Enabled reports whether the caller should check its invariants.
func Enabled() bool { return enabled }

// Enable turns the checks on in a program that is not a test, such as the simulator. It is not safe
// for concurrent use, so call it from an init function.
func Enable() { enabled = true }

// Failf reports a violated invariant by panicking. Guard the call with Enabled.
func Failf(format string, args ...any) {
	panic(fmt.Errorf("invariant violated: "+format, args...))
}
