package host

import (
	"fmt"
	"time"

	"github.com/troupe-mq/troupe/protocol/fairshare"
)

// OverdueJob is a compilation or validation that has run or waited for so long that requests fail.
type OverdueJob struct {
	Pool    string
	Tenant  fairshare.ID
	Topic   string // empty for a registry request
	Running bool
	Age     time.Duration // of the run or the wait
}

// Describe returns the reason for the cluster status. tenantName is the name of j.Tenant.
func (j OverdueJob) Describe(tenantName string) string {
	request, state := "a registry request", "waiting"
	if j.Topic != "" {
		request = "a batch for topic " + j.Topic
	}
	if j.Running {
		state = "running"
	}
	return fmt.Sprintf("%s from %s is still %s in pool %s", request, tenantName, state, j.Pool)
}
