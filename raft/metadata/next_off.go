//go:build !troupe_next

package metadata

// nextFields is empty in normal builds. Mixed-version tests use the troupe_next build tag to add
// fields to Node.
type nextFields struct{}

// nextLevels is the number of simulated future ClusterVersion levels.
const nextLevels = 0
