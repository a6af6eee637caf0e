package telemetry

import (
	"testing"
	"time"

	"github.com/troupe-mq/troupe/actors/kafka/quota"
	"github.com/troupe-mq/troupe/raft/metadata"
)

func TestQuotaMetrics(t *testing.T) {
	o := newObservation(1)
	o.Quotas = []quota.Usage{
		{
			Kind:      quota.ProduceBytes,
			Entity:    metadata.QuotaEntity{User: "u", ClientID: "c"},
			Used:      7,
			Limit:     3,
			Throttled: 2 * time.Second,
		},
		{Kind: quota.ProduceBytes, Entity: metadata.QuotaEntity{User: metadata.DefaultEntity}, Used: 1, Limit: 3},
	}
	families, _, _ := scrapeMetrics(t, Auto, o)
	for name, want := range map[string]float64{
		"troupe_quota_used_total":              7,
		"troupe_quota_limit":                   3,
		"troupe_quota_throttled_seconds_total": 2,
	} {
		f := families[name]
		if f == nil || len(f.Metric) != 2 {
			t.Errorf("%s: %v", name, f)
			continue
		}
		for _, m := range f.Metric {
			user := ""
			for _, l := range m.Label {
				if l.GetName() == "user" {
					user = l.GetValue()
				}
			}
			if got := m.GetCounter().GetValue() + m.GetGauge().GetValue(); user == "u" && got != want {
				t.Errorf("%s: %v, want %v", name, got, want)
			}
		}
	}
}
