package telemetry

import (
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/raft/metadata"
)

var quotaLabels = []string{"quota", "user", "client_id", "ip"}

var quotaFamilies = []family{
	{"troupe_quota_used_total", counter, "1", quotaLabels, "What clients have used of their quotas: bytes, percent of a core times seconds, partitions, connections. Of each quota the 50 clients that were throttled longest; the others have no series.",
		ofQuotas(func(u quota.Use) float64 { return u.Used })},
	{"troupe_quota_limit", gauge, "1", quotaLabels, "What they may use in a second.", ofQuotas(func(u quota.Use) float64 { return u.Limit })},
	{"troupe_quota_throttled_seconds_total", counter, "s", quotaLabels, "For how long they were told to be silent.", ofQuotas(func(u quota.Use) float64 { return u.Throttled.Seconds() })},
}

func ofQuotas(of func(quota.Use) float64) func(*reading, *points) {
	return func(r *reading, p *points) {
		for _, u := range r.Quotas {
			for _, name := range []*string{&u.Entity.User, &u.Entity.ClientID} {
				if *name == metadata.DefaultEntity {
					*name = "(others)" // that there was no meter for
				}
			}
			p.put(of(u), u.Kind.String(), u.Entity.User, u.Entity.ClientID, u.Entity.IP)
		}
	}
}
