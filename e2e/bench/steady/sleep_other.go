//go:build !linux

package steady

import "time"

// sleepUntil sleeps until at, with Go timer precision.
func sleepUntil(at time.Time) {
	time.Sleep(time.Until(at)) //nolint:forbidigo // paces the load
}
