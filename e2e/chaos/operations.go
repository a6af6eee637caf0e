package chaos

import "github.com/troupe-mq/troupe/e2e/internal/opsplan"

// Operations are n operations on the cluster that the plan is for.
func (p Plan) Operations(number, n int) []opsplan.Operation {
	c := opsplan.Cluster{Partitions: loadPartitions, Replicas: replicas}
	for i := range p.Nodes {
		c.Members = append(c.Members, i+1)
	}
	return opsplan.Plan(p.random(number), c, n, opsplan.ProcessKindNames())
}
