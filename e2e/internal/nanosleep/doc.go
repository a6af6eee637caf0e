// Package nanosleep sleeps more precisely than time.Sleep, at the cost of one thread per caller.
package nanosleep
