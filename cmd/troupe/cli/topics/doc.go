// Package topics makes, changes, trims and deletes topics, and changes settings: those of topics
// and those of brokers.
package topics
