//go:build troupe_next

package metadata

// nextFields simulates fields that a future version adds to Node. It is built only for
// mixed-version tests.
type nextFields struct {
	Zone string `json:",omitempty"`
}

// nextLevels is the number of simulated future ClusterVersion levels.
const nextLevels = 1
