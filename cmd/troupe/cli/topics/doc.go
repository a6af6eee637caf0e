// Package topics implements `troupe topic` and `troupe config`, which manage topics, replica
// placement and dynamic configuration.
package topics
