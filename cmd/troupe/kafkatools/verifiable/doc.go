// Package verifiable is Kafka's scripts that say all they do, an event a line, so that a test can
// hold what was acknowledged against what was read.
package verifiable
