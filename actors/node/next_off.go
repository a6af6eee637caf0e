//go:build !troupe_next

package node

import "github.com/troupe-mq/troupe/raft/metadata"

// describeNext is a no-op in regular builds. See next_on.go.
func describeNext(*metadata.Node) {}
