// Package groups tests groups with unmodified clients against in-process clusters. Members join,
// leave and disconnect while brokers are killed. Every record must be consumed, and a member must
// not commit offsets for a partition that has been reassigned.
package groups
