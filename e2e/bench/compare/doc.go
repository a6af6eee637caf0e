// Package compare measures Troupe beside Kafka, in heats: both do the same, one after the other, on
// the same disk, and their samples stand in rows beside each other.
package compare
