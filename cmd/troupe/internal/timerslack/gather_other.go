//go:build !linux

package timerslack

import "errors"

// Gather changes nothing, and says why.
func Gather() error { return errors.New("only Linux has a timer slack") }
