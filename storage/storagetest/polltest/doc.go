// Package polltest waits for conditions in tests, independently of the machine's speed. Tests in
// every layer may import it.
//
// A deadline that suits an idle machine fails on a busy one, so tests do not choose their own. Every
// wait ends after [HangTimeout]. A test that checks how quickly something happens uses
// [LatencyBound], which applies only in the nightly latency suite.
package polltest
