//go:build !linux

package nanosleep

import "time"

// Until sleeps until at, with Go timer precision.
func Until(at time.Time) {
	time.Sleep(time.Until(at)) //nolint:forbidigo // the purpose of this package
}
