package cluster

import (
	"context"
	"encoding/json"
	"fmt"
)

// Status is the subset of the /admin/node response that tests use.
type Status struct {
	Replicas    int              `json:"Replicas"`
	Quarantined int64            `json:"Quarantined"`
	Restored    int64            `json:"Restored"`
	Disk        string           `json:"Disk"` // ok, low or full
	DiskFree    int64            `json:"DiskFree"`
	InFlight    map[string]int64 `json:"InFlight"` // by counter name
}

// Status queries the node's /admin/node endpoint.
func (n *Node) Status(ctx context.Context) (s Status, err error) {
	body, err := n.Get(ctx, "/admin/node")
	if err != nil {
		return s, err
	}
	if err := json.Unmarshal(body, &s); err != nil {
		return s, fmt.Errorf("node %d: decode /admin/node response %.100q: %w", n.ID, body, err)
	}
	return s, nil
}
