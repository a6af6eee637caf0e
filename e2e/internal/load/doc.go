// Package load generates client workloads during fault injection and records them for package
// history. It provides producers, members of all group types, high watermark probes and
// transactional copiers, and reads the final log for verification.
package load
