package chaos

import "github.com/troupe-mq/troupe/e2e/internal/opsplan"

// Operations generates n cluster operations. number selects the random stream.
func (p Plan) Operations(number, n int) []opsplan.Operation {
	c := opsplan.Cluster{Partitions: loadPartitions, Replicas: replicas}
	for i := range p.Nodes {
		c.Members = append(c.Members, i+1)
	}
	return opsplan.Plan(p.random(number), c, n, opsplan.ProcessKindNames())
}
