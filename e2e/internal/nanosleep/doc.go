// Package nanosleep sleeps more precisely than time.Sleep. Until costs one thread per caller, and
// an Alarm one file descriptor.
package nanosleep
