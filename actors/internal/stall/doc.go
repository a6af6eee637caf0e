// Package stall detects operations that have stopped or only trickle.
//
// A fixed deadline cannot do this on a slow link: it cancels a large transfer that is making
// progress, and the retry starts from the first byte. A deadline that every byte renews lets a
// trickling peer hold memory forever.
//
// An operation therefore has a Lag, which grows with time and shrinks with progress. Transferred
// bytes reduce it by their duration at MinBytesPerSecond, and a completed step clears it. The
// operation has stalled when its lag reaches a timeout, so one that stops fails after that timeout,
// regardless of its size.
//
// Timeout applies this rule to a context, and Conn to the deadlines of a connection. Servers that
// set their own deadlines use Lag directly.
package stall
