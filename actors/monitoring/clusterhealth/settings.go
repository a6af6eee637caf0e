package clusterhealth

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// assessSettings returns a problem for each cluster-wide setting that differs between nodes.
func assessSettings(image *metadata.Image) (problems []Problem) {
	differences := image.SettingDifferences()
	someLackBucket := slices.ContainsFunc(differences, func(d metadata.SettingDifference) bool {
		_, isMissingOnNode := d.Nodes[""]
		return d.Setting.Name == "object.store.url" && isMissingOnNode
	})

	for _, d := range differences {
		if someLackBucket && d.Setting.Name == "remote.log.storage.system.enable" {
			continue // Its default follows from the object store.
		}

		reason := d.Setting.Name
		if len(d.Synonyms) > 0 {
			reason += " (or " + strings.Join(d.Synonyms, ", ") + ")"
		}
		reason += " differs: " + describeValues(d)

		switch {
		case d.IsOverridden:
			reason += "; the dynamic default applies"
		case d.Setting.Name == configdef.AuthorizerClass:
			reason += "; a node that starts without it enforces the ACLs while a member has it"
		case d.Setting.Scope == configdef.ClusterLongest:
			reason += "; among the members, the largest limit applies"
		case d.Setting.Scope == configdef.ClusterUnanimous:
			reason += "; only what all members permit is deleted"
		}
		problems = append(problems, Problem{Kind: SettingsDiffer, Node: -1, Reason: reason})
	}
	return problems
}

// SettingsLossImpact describes the values that stop applying when the given registered nodes are
// removed, or replaced by nodes without them.
func SettingsLossImpact(image *metadata.Image, lost ...metadata.NodeID) (consequences []string) {
	remaining := image.NodesRemainingWithout(lost...)
	for _, n := range lost {
		for _, s := range image.SettingsEndingWith(n, remaining) {
			consequences = append(consequences, DescribeEndingSetting(s, n))
		}
	}
	return consequences
}

// DescribeEndingSetting explains the effect of losing the value s of node n.
func DescribeEndingSetting(s metadata.EndingSetting, n metadata.NodeID) string {
	effect := s.Next + " applies, which can delete data"
	if s.Name == configdef.AuthorizerClass {
		effect = "the ACLs are not enforced"
	}
	return fmt.Sprintf("%s: %s applies because of node %d, and no remaining node has it; without that value, %s",
		s.Name, cmp.Or(s.Value, "an empty value"), n, effect)
}

// describeValues lists the nodes of each value. It hides the values that are not public, because
// the status does not require the permission to read settings.
func describeValues(d metadata.SettingDifference) string {
	byFirstNode := func(a, b string) int { return cmp.Compare(d.Nodes[a][0], d.Nodes[b][0]) }

	var groups []string
	hasHidden := false
	for _, text := range slices.SortedFunc(maps.Keys(d.Nodes), byFirstNode) {
		shown := cmp.Or(text, "empty")
		if text != "" && d.Setting.Visibility() != configdef.Public {
			shown = "a hidden value"
			if hasHidden {
				shown = "another hidden value"
			}
			hasHidden = true
		}
		groups = append(groups, fmt.Sprintf("%s on nodes %v", shown, d.Nodes[text]))
	}
	return strings.Join(groups, ", ")
}
