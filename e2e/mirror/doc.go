// Package mirror tests mirroring, failover and failback between in-process Troupe clusters.
package mirror
