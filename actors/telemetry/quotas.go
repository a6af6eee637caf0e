package telemetry

import (
	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/raft/metadata"
)

var quotaLabels = []string{"quota", "user", "client_id", "ip"}

var quotaFamilies = []metricFamily{
	{"troupe.quota.used", counter, "{unit}", quotaLabels,
		"Total quota usage on this node, in the quota's unit: bytes, CPU percent-seconds, " +
			"partitions or connections. Reported for the 50 most throttled entities of each quota.",
		readPerQuota(func(u quota.Usage) float64 { return u.Used })},
	{"troupe.quota.limit", gauge, "{unit}", quotaLabels, "Configured quota limit per second, in the quota's unit.",
		readPerQuota(func(u quota.Usage) float64 { return u.Limit })},
	{"troupe.quota.throttled", counter, "s", quotaLabels,
		"Total throttle time imposed on the quota entity, in seconds.", readPerQuota(func(u quota.Usage) float64 {
			return u.Throttled.Seconds()
		})},
}

func readPerQuota(get func(quota.Usage) float64) func(*scrapeData, *pointSet) {
	return func(r *scrapeData, p *pointSet) {
		for _, u := range r.Quotas {
			for _, name := range []*string{&u.Entity.User, &u.Entity.ClientID} {
				if *name == metadata.DefaultEntity {
					*name = "(others)" // clients that are not tracked individually
				}
			}
			p.addValue(get(u), u.Kind.String(), u.Entity.User, u.Entity.ClientID, u.Entity.IP)
		}
	}
}
