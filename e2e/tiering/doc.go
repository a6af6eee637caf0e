// Package tiering tests tiered storage through the Kafka protocol. The tests use a file:// bucket.
// With the s3 build tag, they use a real S3 server instead, and further tests inject faults between
// the nodes and the server.
package tiering
