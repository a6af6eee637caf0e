package combined

import (
	"cmp"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/troupe-mq/troupe/actors/mirror/source"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Principals. Applications and the mirror are superusers.
const (
	superuser = "admin"
	intruder  = "mallory"
)

var users = []string{"alice", "bob"}

const (
	maxOriginalTopics = 4
	// originalPrefix begins the names of the topics that applications create on the primary.
	originalPrefix = "topic"
)

var (
	retentions = []time.Duration{20 * time.Second, time.Minute, forever, forever}

	compactionSettings = map[string]string{"segment.ms": "2000", "min.cleanable.dirty.ratio": "0"}
)

func milliseconds(d time.Duration) string {
	if d == forever {
		return "-1"
	}
	return strconv.FormatInt(d.Milliseconds(), 10)
}

// administer creates, trims or deletes a random topic, or changes its retention, compaction,
// tiering or ACLs. It can also change the default retention.
func (s *scenario) administer() {
	l := s.randomLog(anyTopic)
	if l == nil || (len(s.liveTopics(isOriginal)) < maxOriginalTopics && s.OneIn(3)) {
		s.createTopic()
		return
	}

	switch t, n := l.topic, s.RandIntN(16); {
	case n == 0:
		s.deleteTopic(t)
	case n == 1:
		s.changeDefaultRetention()
	case n < 6:
		s.changeACL(t)
	case t.keyed && n == 6:
		t.compacts = true
		s.tracef("compact %s: %v", t.name, t.cluster.configure(t.name, compactionSettings))
	case t.keyed:
		// The remaining changes apply only to topics without compaction.
	case n < 9:
		s.changeRetention(t)
	case n < 11:
		s.changeTiering(t)
	case n == 11:
		s.drainQueue()
	default:
		s.trim(l, s.Random.Int64N(l.end+1))
	}
}

func (s *scenario) createTopic() {
	t := &topic{name: fmt.Sprint(originalPrefix, s.nextID()), cluster: s.primary, replicas: len(s.primary.NodeIDs)}
	if s.OneIn(4) {
		t.replicas = 1
	}
	for i := range int32(1 + s.RandIntN(2)) {
		t.logs = append(t.logs, &log{Key: source.Key{Topic: t.name, Index: i}, topic: t})
	}

	configs := s.chooseSettings(t)
	s.eventually("create a topic", func() error {
		return s.primary.createTopic(t.name, len(t.logs), t.replicas, configs)
	})
	if s.hasRegistry() {
		s.eventually("register a schema", func() error { return s.registerSchema(t) })
	}

	t.secret = s.OneIn(2)
	if t.secret {
		s.sleepUpTo(5 * time.Second)
		denial := topicACL(t.name, intruder, kmsg.ACLOperationRead, kmsg.ACLPermissionTypeDeny)
		s.eventually("create an ACL", func() error { return s.primary.createACL(denial) })
	}

	s.topics = append(s.topics, t)
	s.tracef("created %s with %d replicas, secret: %t, %v", t.name, t.replicas, t.secret, configs)
}

func (s *scenario) chooseSettings(t *topic) map[string]string {
	t.keyed = s.OneIn(3)
	if t.keyed {
		t.minRetention = forever
		configs := map[string]string{
			"cleanup.policy": "compact", "delete.retention.ms": pick(s, []string{"3000", "90000"}),
		}
		t.compacts = !s.OneIn(3)
		if t.compacts {
			maps.Copy(configs, compactionSettings)
		}
		return configs
	}

	configs := map[string]string{"segment.ms": pick(s, []string{"2000", "30000"})}
	t.inheritsDefaults = s.OneIn(2)
	if !t.inheritsDefaults {
		t.retention = pick(s, retentions)
		configs["retention.ms"] = milliseconds(t.retention)
	}
	t.minRetention = s.retentionOf(t)

	if s.OneIn(2) {
		maps.Copy(configs, s.tieringSettings(t))
	}
	return configs
}

func (s *scenario) tieringSettings(t *topic) map[string]string {
	local := time.Millisecond
	if s.OneIn(3) {
		local = min(30*time.Second, t.minRetention)
	}
	return map[string]string{"remote.storage.enable": "true", "local.retention.ms": milliseconds(local)}
}

// retentionOf returns a lower bound of the current retention of a topic on the primary.
func (s *scenario) retentionOf(t *topic) time.Duration {
	if t.keyed {
		return t.minRetention
	}
	return cmp.Or(t.retention, s.defaultRetention)
}

func (s *scenario) deleteTopic(t *topic) {
	t.deleted = true
	s.eventually("delete a topic", func() error { return t.cluster.deleteTopic(t.name) })
	s.tracef("deleted %s on %s", t.name, t.cluster.Name)
}

func (s *scenario) changeRetention(t *topic) {
	d := pick(s, retentions)

	// Lower the bounds before the request, because it can take effect even if it fails. Only an
	// acknowledgement allows a longer retention.
	t.minRetention = min(t.minRetention, d)
	t.retention = min(s.retentionOf(t), d)

	err := t.cluster.configure(t.name, map[string]string{"retention.ms": milliseconds(d)})
	if err == nil {
		t.retention = d
	}
	s.tracef("set the retention of %s on %s to %s: %v", t.name, t.cluster.Name, milliseconds(d), err)
}

func (s *scenario) changeDefaultRetention() {
	d := pick(s, retentions)
	s.defaultRetention = min(s.defaultRetention, d)
	for _, t := range s.topics {
		if t.inheritsDefaults && t.cluster == s.primary {
			t.minRetention = min(t.minRetention, d)
		}
	}

	err := s.primary.configure("", map[string]string{"log.retention.ms": milliseconds(d)})
	if err == nil {
		s.defaultRetention = d
	}
	s.tracef("set the default retention to %s: %v", milliseconds(d), err)
}

// changeTiering enables tiering, or disables it and deletes the remote records.
func (s *scenario) changeTiering(t *topic) {
	if !s.OneIn(3) {
		s.tracef("enable tiering of %s: %v", t.name, t.cluster.configure(t.name, s.tieringSettings(t)))
		return
	}

	t.purgedAt = never
	err := t.cluster.configure(t.name,
		map[string]string{"remote.storage.enable": "false", "remote.log.delete.on.disable": "true"})
	if err == nil {
		t.purgedAt = s.Now.Plus(maxFaultDuration) // An isolated node applies the change later.
	}
	s.tracef("disable tiering of %s: %v", t.name, err)
}

func topicACL(name, user string, operation kmsg.ACLOperation, permission kmsg.ACLPermissionType) metadata.ACL {
	return metadata.ACL{
		Kind: int8(kmsg.ACLResourceTypeTopic), Pattern: int8(kmsg.ACLResourcePatternTypeLiteral), Name: name,
		Principal: "User:" + user, Host: "*", Operation: int8(operation), Permission: int8(permission),
	}
}

// changeACL adds or removes an ACL of a user on the primary.
func (s *scenario) changeACL(t *topic) {
	if len(s.acls) > 0 && s.OneIn(3) {
		a := pick(s, s.acls)
		s.tracef("delete ACL %v: %v", a, s.primary.deleteACL(a))
		return
	}

	user := pick(s, users)
	operation := pick(s, []kmsg.ACLOperation{kmsg.ACLOperationRead, kmsg.ACLOperationWrite})
	permission := pick(s, []kmsg.ACLPermissionType{kmsg.ACLPermissionTypeAllow, kmsg.ACLPermissionTypeDeny})
	a := topicACL(t.name, user, operation, permission)
	switch s.RandIntN(12) {
	case 0:
		a.Pattern = int8(kmsg.ACLResourcePatternTypePrefixed)
		a.Name = originalPrefix
	case 1:
		a.Kind = int8(kmsg.ACLResourceTypeGroup)
		a.Operation = int8(kmsg.ACLOperationRead)
		a.Pattern = int8(kmsg.ACLResourcePatternTypePrefixed)
		a.Name = "group"
	}

	s.acls = append(s.acls, a)
	s.tracef("create ACL %v: %v", a, s.primary.createACL(a))
}
