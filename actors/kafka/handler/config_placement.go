package handler

import (
	"path/filepath"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// checkPlacementSettings validates the scope of the placement settings, the preferred leader racks
// and the cordoned directories.
func checkPlacementSettings(c Cluster, node metadata.NodeID, set map[string]*string) *protocol.Error {
	for _, name := range []string{configdef.AutoReplicaRebalance, configdef.DefaultLeaderRacks} {
		if set[name] != nil && node != metadata.DefaultNode {
			return protocol.Errorf(kerr.InvalidRequest,
				"%s applies to the whole cluster: set it with --entity-default", name)
		}
	}

	if racks := set[configdef.DefaultLeaderRacks]; racks != nil {
		image := c.Image()
		before := image.NodeConfigs[node][configdef.DefaultLeaderRacks]
		if err := image.CheckLeaderRacks(configdef.DefaultLeaderRacks, before, *racks); err != nil {
			return err
		}
	}

	dirs := set[configdef.CordonedLogDirs]
	switch {
	case dirs == nil:
		return nil
	case node == metadata.DefaultNode:
		return protocol.Errorf(kerr.InvalidRequest, "Cannot update these configs at default cluster level, "+
			"broker id must be specified: [%s]", configdef.CordonedLogDirs)
	}

	for _, dir := range configdef.List(*dirs) {
		switch {
		case dir == "*":
			// The wildcard is valid for any node.
		case node != c.Self():
			return protocol.Errorf(kerr.InvalidRequest,
				"cannot verify the directories in cordoned.log.dirs: use *, or send the request to node %d", node)
		case filepath.Clean(dir) != filepath.Clean(c.Disk().Dir):
			return protocol.Errorf(kerr.InvalidRequest, "Invalid entry in cordoned.log.dirs: %s. "+
				"All cordoned log dirs must be entries of log.dirs or log.dir.", dir)
		}
	}
	return nil
}
