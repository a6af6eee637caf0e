package node

import "github.com/troupe-mq/troupe/actors/mirror"

// Mirrors returns the cluster's mirror administration interface. The caller must authorize its use.
func (n *Node) Mirrors() mirror.Admin { return n.mirrors }

func (n *builder) newMirrorService() *mirror.Service {
	return mirror.NewService(n.nodeCtx, mirror.Options{
		Host:           n.host,
		Metadata:       n.meta,
		RPCs:           n.rpcs,
		Topics:         n.cluster(),
		Replicas:       n.replicas,
		Groups:         n.groups,
		Dial:           n.env.DialMirror,
		LeadersChanged: n.leaders.Updates(),
		MemoryBytes:    n.config.Memory / mirrorMemoryDivisor,
	})
}
