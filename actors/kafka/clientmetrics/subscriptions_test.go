package clientmetrics

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"pgregory.net/rapid"

	"github.com/troupe-mq/troupe/storage/storagetest/longtest"
	"github.com/troupe-mq/troupe/storage/storagetest/proptest"
)

// javaClient returns the attributes of a typical Java client.
func javaClient() *Client {
	return &Client{
		Instance: InstanceID{1, 2, 3}, ID: "shop-1", SoftwareName: "apache-kafka-java", SoftwareVersion: "4.4.0",
		Address: "10.0.0.1", Port: "40000", Principal: "User:shop",
	}
}

func TestCheckSubscription(t *testing.T) {
	for _, one := range []struct {
		name, value string
		want        *kerr.Error
		text        string
	}{
		{"metrics", "org.apache.kafka.producer.,org.apache.kafka.consumer.", nil, ""},
		{"metrics", "", nil, ""},
		{"interval.ms", "100", nil, ""},
		{"interval.ms", "3600000", nil, ""},
		{"interval.ms", "99", kerr.InvalidRequest, "interval must be between"},
		{"interval.ms", "3600001", kerr.InvalidRequest, "interval must be between"},
		{"interval.ms", "soon", kerr.InvalidConfig, "Not a number"},
		{"match", "client_id=shop-.*, client_source_address = 10\\.0\\..*", nil, ""},
		{"match", "client_id", kerr.InvalidConfig, "Illegal client matching pattern: client_id"},
		{"match", "client_id=", kerr.InvalidConfig, "Illegal client matching pattern: client_id="},
		{"match", "client_id=a=b", kerr.InvalidConfig, "Illegal client matching pattern: client_id=a=b"},
		{"match", "principal=User:a", kerr.InvalidConfig, "Illegal client matching pattern: principal=User:a"},
		{"match", "client_id=(", kerr.InvalidConfig, "Illegal client matching pattern: client_id=("},
		{"match", "client_id=a)|(b", kerr.InvalidConfig, "Illegal client matching pattern"},
		{"match", "client_id=" + strings.Repeat("a", 2000), kerr.InvalidConfig, "Illegal client matching pattern"},
		{"match", "client_id=(?:a{1000}|b{1000})", kerr.InvalidConfig, "Illegal client matching pattern"},
		{"x", "1", kerr.InvalidRequest, "Unknown client metrics configuration: x"},
	} {
		err := Check(map[string]string{one.name: one.value})
		if (err == nil) != (one.want == nil) ||
			err != nil && (err.Kafka != one.want || !strings.Contains(err.Detail, one.text)) {
			t.Errorf("%s=%.40s: got %v, want %v %s", one.name, one.value, err, one.want, one.text)
		}
	}
}

func TestSelectAndMerge(t *testing.T) {
	type config = map[string]string
	for name, one := range map[string]struct {
		configs  map[string]config
		metrics  string
		interval time.Duration
	}{
		"no subscription":   {nil, "", 5 * time.Minute},
		"no match patterns": {map[string]config{"a": {"metrics": "x.,y."}}, "x. y.", 5 * time.Minute},
		"union with shortest interval": {map[string]config{
			"a": {"metrics": "y.,x.", "interval.ms": "2000"},
			"b": {"metrics": "z.,x.", "interval.ms": "1000"},
		}, "x. y. z.", time.Second},
		"everything": {map[string]config{"a": {"metrics": "y."}, "b": {"metrics": "*"}}, "*",
			5 * time.Minute},
		"a long interval": {map[string]config{"a": {"metrics": "y.", "interval.ms": "3600000"}},
			"y.", time.Hour},
		"all patterns match": {map[string]config{
			"a": {"metrics": "x.", "match": "client_id=shop-.*,client_software_version=4\\..*"},
		}, "x.", 5 * time.Minute},
		"one pattern fails": {map[string]config{
			"a": {"metrics": "x.", "match": "client_id=shop-.*,client_software_version=3\\..*", "interval.ms": "100"},
		}, "", 5 * time.Minute},
		"whole values only": {map[string]config{"a": {"metrics": "x.", "match": "client_id=shop"}}, "",
			5 * time.Minute},
		"match by address": {map[string]config{
			"a": {"metrics": "x.", "match": "client_source_address=10.0.0.1,client_source_port=4.*"},
		}, "x.", 5 * time.Minute},
		"match by instance": {map[string]config{
			"a": {"metrics": "x.", "match": "client_instance_id=AQIDAAAAAAAAAAAAAAAAAA"},
		}, "x.", 5 * time.Minute},
		"unknown attribute": {map[string]config{
			"a": {"metrics": "x.", "match": "color=red"}, "b": {"metrics": "y."},
		}, "y.", 5 * time.Minute},
	} {
		s := NewSubscriptions(one.configs, 1)
		if got := s.Merge(s.Select(javaClient()), javaClient().Instance); strings.Join(got.Metrics,
			" ") != one.metrics || got.Interval != one.interval {
			t.Errorf("%s: unexpected metrics %v or interval %v", name, got.Metrics, got.Interval)
		}
	}
}

// The ID depends on the merged content and not on its division into subscriptions, so it is valid
// on every node.
func TestSubscriptionIDDependsOnContent(t *testing.T) {
	proptest.Check(t, longtest.Size(25, 100), func(t *rapid.T) {
		metrics := rapid.SliceOfNDistinct(rapid.StringMatching(`[a-z]{1,3}\.`), 1, 8, rapid.ID[string]).Draw(t,
			"metrics")
		at := rapid.IntRange(0, len(metrics)).Draw(t, "cut")
		merge := func(parts ...[]string) ClientSubscription {
			configs := make(map[string]map[string]string)
			for i, part := range parts {
				configs[string(rune('a'+i))] = map[string]string{
					"metrics": strings.Join(part, ","), "interval.ms": "1000",
				}
			}
			s := NewSubscriptions(configs, 1)
			return s.Merge(s.Select(javaClient()), javaClient().Instance)
		}
		one, two := merge(metrics), merge(metrics[at:], metrics[:at])
		if one.ID != two.ID || !slices.Equal(one.Metrics, two.Metrics) {
			t.Errorf("got %v and %v, want equal subscriptions", one, two)
		}
		if other := merge(append([]string{"other."}, metrics...)); other.ID == one.ID {
			t.Errorf("got %v and %v, want different IDs", one, other)
		}
	})
}
