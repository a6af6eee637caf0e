// Package configdef describes Kafka's settings of topics, brokers and groups: names, types,
// defaults, what they are for, and which values they may have. What is set is in raft/metadata.
package configdef
