// Package member is what members of several kinds of groups have in common: who they are and what
// they may choose (client.go), how long they are members without being heard of (session.go), what
// those read and have whose coordinator assigns (values.go, partitions.go, reading.go), and how
// Kafka's records say that: one thing in each, by its Type (records.go), which changes the group
// that learns it (change.go) and pays for what it knows (charged.go).
package member
