package telemetry

import (
	"strconv"

	"github.com/troupe-mq/troupe/actors/node"
)

// healthFamilies describe the whole cluster. Every node exports them.
var healthFamilies = []metricFamily{
	{"troupe.cluster.problems", gauge, "{problem}", []string{"kind", "node", "severity", "quorum", "notice"},
		"Number of root causes in the cluster status, by kind, affected node (if any) and severity (critical, " +
			"warning, info). A cause with a critical effect is critical. The quorum label is false if the " +
			"assessing node knew no metadata leader. The notice label is true if the cause leaves the cluster " +
			"healthy. Every node exports the same values, so do not sum them.",
		readProblems},
	{"troupe.cluster.assessment.age", gauge, "s", nil,
		"Age of the cluster health assessment that this node exports, in seconds.", func(r *scrapeData, p *pointSet) {
			if a := r.Cluster.Assessment; a != nil {
				p.addValue(float64(a.AgeMS) / 1000)
			}
		}},
	{"troupe.cluster.setting.values", gauge, "{value}", []string{"setting"},
		"Number of different values that the nodes have for a cluster-wide setting. A setting on which they " +
			"agree has no series.",
		func(r *scrapeData, p *pointSet) {
			for _, d := range r.Image.SettingDifferences() {
				p.addValue(float64(len(d.Nodes)), d.Setting.Name)
			}
		}},
	{"troupe.partitions", gauge, "{partition}", nil, "Number of partitions in the cluster, including internal topics.",
		readScalar(func(o *node.Observation) int { return o.Cluster.Partitions })},
	{"troupe.partitions.leaderless", gauge, "{partition}", nil,
		"Number of partitions in the cluster that lack a leader or a quorum, as this node sees them.",
		readScalar(func(o *node.Observation) int { return o.Cluster.Leaderless })},
	{"troupe.metadata.leader_known", gauge, "{status}", nil,
		"1 if this node knows a live leader of the metadata Raft group, otherwise 0.",
		func(r *scrapeData, p *pointSet) { p.addValue(boolToFloat(r.MetaLeader >= 0)) }},
}

func readProblems(r *scrapeData, p *pointSet) {
	a := r.Cluster.Assessment
	if a == nil {
		return
	}

	for _, c := range a.Causes {
		nodeID := ""
		if c.Node >= 0 {
			nodeID = strconv.Itoa(int(c.Node))
		}
		p.addValue(float64(c.Count), string(c.Kind), nodeID, string(c.Severity),
			strconv.FormatBool(a.Quorum), strconv.FormatBool(c.Harmless))
	}
}
