// Package brokers has the commands for the brokers of any cluster: who they are, what their disks
// hold, which requests they know, and what they answer to one.
package brokers
