// Package poolmon monitors a node's shared resource pools (ADR 21).
//
// Each pool reports a fairshare.Level. The Monitor samples all levels, decides which pools are nearly full and
// identifies their largest users. The log, cluster status and metrics all report that result.
package poolmon
