// Package configdef defines Kafka's topic, broker and group settings: their names, types, defaults,
// descriptions and valid values. Package raft/metadata stores the configured values.
package configdef
