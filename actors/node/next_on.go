//go:build troupe_next

package node

import "github.com/troupe-mq/troupe/raft/metadata"

// describeNext adds a field to the node's registration to simulate a future version. It is built
// only for mixed-version tests.
func describeNext(d *metadata.Node) { d.Zone = "zone-of-tomorrow" }
