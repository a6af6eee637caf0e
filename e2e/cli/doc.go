// Package cli tests what the command line does as a client of a cluster, against a real one:
// what each verb prints as text and as JSON, and how it ends. `task e2e:commands` types the same
// at Apache Kafka, which needs Java.
package cli
