//go:build linux

package chaos

import (
	"slices"

	"github.com/troupe-mq/troupe/e2e/internal/cluster"
)

// build is one of the two binaries of a mixed cluster.
type build struct{ name, binary string }

// builds holds the binaries of Config.MixedBuilds.
type builds struct{ previous, current build }

// loadBuilds builds both binaries if necessary.
func (r *Run) loadBuilds() *builds {
	r.t.Helper()

	_, previous, err := cluster.PreviousRelease()
	r.must("prepare mixed builds", err)
	current, err := cluster.Binary()
	r.must("prepare mixed builds", err)

	return &builds{
		previous: build{name: "the previous release", binary: previous},
		current:  build{name: "the current build", binary: current},
	}
}

// of returns the build that n runs, or will run after its next start.
func (b *builds) of(n *cluster.Node) build {
	if n.Binary() == b.previous.binary {
		return b.previous
	}
	return b.current
}

func (b *builds) other(than build) build {
	if than == b.previous {
		return b.current
	}
	return b.previous
}

// mixBuilds prepares an episode of a run with mixed builds. The builds take turns at having the
// majority and the metadata leader. Both lead partitions, because every node is a preferred leader.
func (r *Run) mixBuilds() {
	r.t.Helper()
	if r.builds == nil {
		return
	}

	leading := r.builds.current
	if r.episodes%2 == 0 {
		leading = r.builds.previous
	}

	r.leadWith(r.Cluster, leading)
	if r.standby != nil {
		r.leadWith(r.standby, leading)
	}
}

// leadWith restarts nodes one at a time, until all but the former metadata leader run the leading
// build. That node restarts last, so its successor must run the leading build.
func (r *Run) leadWith(c *cluster.Cluster, leading build) {
	r.t.Helper()

	leader := c.Controller()
	for _, n := range c.Running() {
		if n != leader && r.builds.of(n) != leading {
			n.Stop()
			n.UseBinary(leading.binary)
			n.Restart()
		}
	}

	leader.Stop()
	successor := c.Controller()
	leader.UseBinary(r.builds.other(leading).binary)
	leader.Restart()

	if c == r.Cluster {
		r.t.Logf("episode %d: node %d leads the metadata with %s, and node %d runs %s",
			r.episodes, successor.ID, r.builds.of(successor).name, leader.ID, r.builds.of(leader).name)
	}
}

// switchBuild selects the other build for a stopped node, so that each build recovers the data that
// the other left behind. The last node of a build retains it, so that the cluster stays mixed.
func (r *Run) switchBuild(c *cluster.Cluster, n *cluster.Node) {
	r.t.Helper()
	if r.builds == nil {
		return
	}

	own := r.builds.of(n)
	sharesBuild := func(peer *cluster.Node) bool { return peer != n && r.builds.of(peer) == own }
	if !slices.ContainsFunc(c.Members(), sharesBuild) {
		return
	}

	next := r.builds.other(own)
	n.UseBinary(next.binary)
	if c == r.Cluster {
		r.t.Logf("  node %d restarts with %s", n.ID, next.name)
	}
}
