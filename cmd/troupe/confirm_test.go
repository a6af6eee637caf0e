package main

import (
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// Image returns a cluster in which only node 7 can host replicas and partition t-1 is pinned.
func (f *fakeCluster) Image() *metadata.Image {
	return &metadata.Image{ClusterID: "theid", Nodes: map[metadata.NodeID]*metadata.Node{
		7: {ID: 7}, 8: {ID: 8, State: metadata.Draining},
	}, Topics: map[string]*metadata.Topic{"t": {Partitions: []*metadata.Partition{
		{Index: 0}, {Index: 1, Pinned: true, Replicas: []metadata.Replica{{Node: 7}}},
	}}}}
}

func TestDestructiveCommandsHaveApprovalFlags(t *testing.T) {
	destructive := regexp.MustCompile(`abort|decommission|delete|expire|features|recover|remove|replace|reset|trim`)
	walkCommands(rootCommand(), func(c *cobra.Command) {
		if c.GroupID != "scripts" && destructive.MatchString(c.Name()) &&
			(c.Flag("yes") == nil || c.Flag("dry-run") == nil) {
			t.Errorf("%s must support --yes and --dry-run: use cli.Approval", c.CommandPath())
		}
	})
}

func TestClusterCommandsChangeNothingWithoutApproval(t *testing.T) {
	for line, wantErr := range map[string]string{
		"decommission 8":                 "rerun with --yes",
		"decommission 8 --yes --dry-run": "",
		"decommission 4 --dry-run":       "no quorum",
		"decommission 3 --dry-run":       "does not exist",
		"replace 8":                      "rerun with --yes",
		"replace 7 --yes":                "--accept-data-loss",
		"replace 7 --dry-run":            "",
		"recover --lost 2,3 --yes":       "--accept-data-loss",

		"recover --lost 2,3 --accept-data-loss --dry-run": "",
	} {
		s := &fakeCluster{}
		_, err := runAdmin(t, s, strings.Fields("cluster "+line)...)
		if len(s.requests) > 0 || (err == nil) != (wantErr == "") ||
			err != nil && !strings.Contains(err.Error(), wantErr) {
			t.Errorf("%s: got requests %v and error %v, want no requests and %q", line, s.requests, err, wantErr)
		}
	}
}
