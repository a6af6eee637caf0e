// Package clustertime derives the cluster time from the clocks of a majority of the live nodes. Retention,
// log compaction and all other expiration use it, so that one wrong clock cannot delete data.
package clustertime
