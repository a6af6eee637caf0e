package main

import (
	"os"
	"path/filepath"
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

func TestPlansNameTheirCluster(t *testing.T) {
	t.Setenv("TROUPE_PROFILES", filepath.Join(t.TempDir(), "profiles.yaml"))
	b, _ := startSecureBroker(t, "")
	secure := b.Addresses().Kafka[1].Advertised
	checkLine(t, "profile set p security.protocol=SASL_SSL sasl.mechanism=PLAIN user=root pass=secret "+
		"enable.ssl.certificate.verification=false brokers="+secure, "")
	checkLine(t, "topic create orders --profile p", "")
	file := filepath.Join(t.TempDir(), "cluster.yaml")
	if err := os.WriteFile(file, []byte("topics: []"), 0o600); err != nil {
		t.Fatal(err)
	}

	for _, line := range []string{
		"topic delete orders", "topic delete orders --dry-run", "acl delete", "apply --prune topics -f " + file,
	} {
		if out, _ := runLine(line + " --profile p"); !strings.Contains(out, "cluster: "+secure+"\n") {
			t.Errorf("%s: got output %q, want it to name %s", line, out, secure)
		}
	}

	// runAdmin passes the address of its own server, which must replace the default.
	adminAddress := regexp.MustCompile(`cluster: 127\.0\.0\.1:\d{5}\b`)
	for _, line := range []string{"decommission 8", "replace 7 --dry-run", "recover --lost 2,3"} {
		if out, _ := runAdmin(t, &fakeCluster{}, strings.Fields("cluster "+line)...); !adminAddress.MatchString(out) {
			t.Errorf("%s: got output %q, want it to name the admin address", line, out)
		}
	}
}

func TestTokenExpireFailsIfTokensMayBeHidden(t *testing.T) {
	b, _ := startSecureBroker(t, "")
	as := " -X security.protocol=SASL_SSL -X sasl.mechanism=PLAIN -X enable.ssl.certificate.verification=false" +
		" -X brokers=" + b.Addresses().Kafka[1].Advertised + " -X pass=secret -X user="
	checkLine(t, "acl create --allow guest --operation alter,describe --cluster"+as+"root", "")
	checkLine(t, "token create --owner bob"+as+"root", "")

	checkLine(t, "token expire --owner bob --yes"+as+"guest", "found no token")
	checkLine(t, "token expire --owner bob --if-exists --yes"+as+"guest", "you need describe_tokens")
	checkLine(t, "token expire --owner guest --if-exists --yes"+as+"guest", "")
	checkLine(t, "token expire --owner nobody --yes"+as+"root", "found no token")
	checkLine(t, "token expire --owner nobody --if-exists --yes"+as+"root", "")

	const byID = "token expire unknown --if-exists --yes"
	checkLine(t, byID+as+"root", "")
	checkLine(t, byID+as+"guest", "may be hidden")
	checkLine(t, "acl create --allow guest --operation describe_tokens --user *"+as+"root", "")
	checkLine(t, byID+as+"guest", "")
	checkLine(t, "acl create --deny guest --operation describe_tokens --user bob"+as+"root", "")
	checkLine(t, byID+as+"guest", "may be hidden")
}
