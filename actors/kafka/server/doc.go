// Package server manages Kafka client connections. Each connection has a reader and a writer
// goroutine, linked by a FIFO queue of pending responses. Node-wide budgets limit the memory of
// in-flight requests and responses.
package server
