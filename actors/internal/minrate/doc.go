// Package minrate detects transfers that have stalled or only trickle.
//
// A fixed deadline cannot do this on a slow link: it cancels a large transfer that is making
// progress, and the retry starts from the first byte. A deadline that every byte renews lets a
// trickling peer hold memory forever. A transfer therefore fails when it has fallen a timeout
// behind BytesPerSecond. A transfer that stops fails after that timeout, regardless of its size.
package minrate
