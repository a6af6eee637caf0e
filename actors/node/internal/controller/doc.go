// Package controller executes admin operations (maintenance, read-only replicas, disk replacement
// and recovery from quorum loss) and runs the supervisor on the metadata leader. The supervisor
// (actors/supervisor) places and moves replicas, one pass at a time.
//
// Start reading in place.go and supervise.go. The admin operations are in admin.go, readers.go and
// recover.go. A recovery continues in recreate.go for the partitions that lost all replicas.
package controller
