// Package clienttest creates the Kafka clients of Troupe's own tests.
//
// On a busy machine, a healthy cluster can elect a new leader or coordinator at any time. franz-go
// gives up after a fixed number of retries, which a short backoff exhausts within a second. These
// clients instead retry until polltest.HangTimeout, so an election delays a test without failing it.
package clienttest
