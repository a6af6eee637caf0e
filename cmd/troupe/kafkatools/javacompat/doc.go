// Package javacompat is what Kafka's scripts have of Java: the settings of its clients, as options of
// ours, and its ways to write numbers, dates and durations.
package javacompat
