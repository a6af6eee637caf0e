package topicadmin

import (
	"cmp"
	"math"
	"strconv"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// A quantity is a property of a topic that the topic policy limits. Its value is the suffix of the
// topic.policy.min and topic.policy.max settings.
type quantity string

const (
	partitionCount    quantity = "partitions"
	replicationFactor quantity = "replication.factor"
	retentionBytes    quantity = "retention.bytes"
	retentionMS       quantity = "retention.ms"
)

// Special values of a quantity or limit.
const (
	absent    = -1
	unlimited = math.MaxInt64
)

func (q quantity) limits(c Cluster) (low, high int64) {
	return c.Setting("topic.policy.min." + string(q)).Int(), c.Setting("topic.policy.max." + string(q)).Int()
}

// check rejects a change from before to after that violates the policy. A topic that is already
// outside the limits may retain its value or move toward them.
func (q quantity) check(c Cluster, topic string, before, after int64) *protocol.Error {
	violation := func(bound, relation string, limit int64) *protocol.Error {
		value := strconv.FormatInt(after, 10)
		if after == unlimited {
			value = "unlimited"
		}
		return protocol.Errorf(kerr.PolicyViolation, "topic %q violates topic.policy.%s.%s: %s would be %s; "+
			"specify %s %d, or have an administrator change the policy", topic, bound, q, q, value, relation, limit)
	}

	switch low, high := q.limits(c); {
	case after == absent || isExempt(c, topic) || q.isSystemValue(c, topic, after):
		// The policy does not apply.
	case after < low && (before == absent || after < before):
		return violation("min", "at least", low)
	case high != absent && after > max(high, before):
		return violation("max", "at most", high)
	}
	return nil
}

func isExempt(c Cluster, topic string) bool {
	return c.Setting("topic.policy.exempt.pattern").Matches(topic)
}

// isSystemValue reports whether the broker would itself create the topic with this value. The
// policy must not prevent that.
func (q quantity) isSystemValue(c Cluster, topic string, value int64) bool {
	l, ok := systemLayout(c, topic)
	if !ok {
		return false
	}

	switch q {
	case partitionCount:
		return value == int64(l.partitions)
	case replicationFactor:
		return l.hasReplicas(c, int(value))
	default:
		return false
	}
}

// checkPolicy applies the topic policy to a topic whose counts are resolved. Mirrors and restores
// are exempt, because they must reproduce their source.
func (n *NewTopic) checkPolicy(c Cluster) *protocol.Error {
	if n.Mirror != nil || n.RestoredFrom != "" || isExempt(c, n.Name) {
		return nil
	}

	_, reserved := systemLayout(c, n.Name)
	pattern := c.Setting("topic.policy.name.pattern")
	if !reserved && pattern.Text() != "" && !pattern.Matches(n.Name) {
		return protocol.Errorf(kerr.PolicyViolation,
			"topic %q violates topic.policy.name.pattern: choose a name that matches %s", n.Name, pattern.Text())
	}

	return cmp.Or(
		partitionCount.check(c, n.Name, absent, int64(n.Partitions)),
		replicationFactor.check(c, n.Name, absent, int64(max(n.Replicas, n.TargetReplicas))),
		retentionMS.check(c, n.Name, absent, effectiveRetention(c, retentionMS, n.Configs)),
		retentionBytes.check(c, n.Name, absent, effectiveRetention(c, retentionBytes, n.Configs)))
}

// checkRetentionPolicy applies the topic policy to t's new overrides. It records the settings that
// an incremental change reads in its precondition, so that concurrent changes cannot combine to a
// violation.
func checkRetentionPolicy(
	c Cluster, t *metadata.Topic, configs map[string]string, change metadata.AlterConfigs,
) *protocol.Error {
	for _, q := range []quantity{retentionMS, retentionBytes} {
		low, high := q.limits(c)
		unrestricted := low == absent && high == absent
		if unrestricted || t.Mirror.Active() {
			continue
		}

		before := effectiveRetention(c, q, t.Configs)
		after := effectiveRetention(c, q, configs)
		if err := q.check(c, t.Name, before, after); err != nil {
			return err
		}
		if !change.Replace {
			change.Precondition.Record(t.Configs, "cleanup.policy")
			change.Precondition.Record(t.Configs, string(q))
		}
	}
	return nil
}

// effectiveRetention returns a retention limit for the given overrides, or absent if the topic is
// only compacted.
func effectiveRetention(c Cluster, q quantity, configs map[string]string) int64 {
	t := &metadata.Topic{Configs: configs}
	cleanup := c.TopicSetting(t, "cleanup.policy").Text()
	limit := c.TopicSetting(t, string(q)).Int()

	switch {
	case cleanup == "compact":
		return absent
	case cleanup == "" || limit < 0:
		return unlimited
	default:
		return limit
	}
}
