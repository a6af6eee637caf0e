package controller

import (
	"encoding/base64"
	"reflect"
	"unicode/utf8"

	"github.com/troupe-mq/troupe/raft/metadata"
)

// The weight of something is what it takes in a snapshot of the metadata, or a little more. It is
// reckoned, since to write a snapshot can take seconds. These are the weights without names.
const (
	thingBytes     = 160 // a topic, an ACL, a credential, a token, or what has settings
	quotaBytes     = 320 // with all limits that an entity can have
	partitionBytes = 256
	replicaBytes   = 112
	founderBytes   = 16
)

// gained is how much heavier an image is than another one. It looks only at what they do not share.
func gained(before, after *metadata.Image) int {
	return difference(before.Topics, after.Topics, func(a, b *metadata.Topic) bool { return a == b }, topicWeight) +
		difference(before.NodeConfigs, after.NodeConfigs, shared, func(_ metadata.NodeID, s map[string]string) int { return settingsWeight("", s) }) +
		difference(before.GroupConfigs, after.GroupConfigs, shared, settingsWeight) +
		difference(before.ClientMetrics, after.ClientMetrics, shared, settingsWeight) +
		difference(aclsOf(before), aclsOf(after), sharedList, func(_ string, list []metadata.ACL) int { return sum(list, aclWeight) }) +
		difference(quotasOf(before), quotasOf(after), alike, func(e metadata.QuotaEntity, _ metadata.Quota) int { return quotaWeight(e) }) +
		difference(before.Credentials, after.Credentials, saltedAlike, func(_ metadata.CredentialOf, c metadata.Credential) int { return credentialWeight(c) }) +
		difference(before.Tokens, after.Tokens, alike, func(_ string, t metadata.Token) int { return tokenWeight(t) })
}

// difference is how much heavier a map is than another one. same reports whether two values of one
// key are known to weigh the same.
func difference[K comparable, V any](before, after map[K]V, same func(a, b V) bool, weight func(K, V) int) (n int) {
	if shared(before, after) {
		return 0
	}
	stay := 0
	for key, is := range after {
		if was, had := before[key]; !had {
			n += weight(key, is)
		} else if stay++; !same(was, is) {
			n += weight(key, is) - weight(key, was)
		}
	}
	if stay == len(before) {
		return n
	}
	for key, was := range before {
		if _, stays := after[key]; !stays {
			n -= weight(key, was)
		}
	}
	return n
}

// shared reports whether two maps are one. Nothing in an image is ever changed.
func shared[K comparable, V any](a, b map[K]V) bool {
	return reflect.ValueOf(a).UnsafePointer() == reflect.ValueOf(b).UnsafePointer()
}

func sharedList(a, b []metadata.ACL) bool { return len(a) == len(b) && &a[0] == &b[0] }

func saltedAlike(a, b metadata.Credential) bool { return len(a.Salt) == len(b.Salt) }

// alike is for what keeps its weight as long as it is there.
func alike[V any](_, _ V) bool { return true }

func aclsOf(i *metadata.Image) map[string][]metadata.ACL {
	if i.ACLs == nil {
		return nil
	}
	return i.ACLs.Of
}

func quotasOf(i *metadata.Image) map[metadata.QuotaEntity]metadata.Quota {
	if i.Quotas == nil {
		return nil
	}
	return i.Quotas.Of
}

func topicWeight(name string, t *metadata.Topic) int {
	return thingBytes + settingsWeight(name, t.Configs) + len(name) + sum(t.Partitions, func(p *metadata.Partition) int {
		return partitionWeight(name, len(p.Founders), len(p.Replicas)+len(p.Leaving))
	})
}

// partitionWeight takes the name of the topic as it is: JSON escapes nothing that it may have.
func partitionWeight(topic string, founders, replicas int) int {
	return partitionBytes + len(topic) + founders*founderBytes + replicas*replicaBytes
}

// settingsWeight is that of the settings of something with a name, which is not kept without any.
func settingsWeight(of string, settings map[string]string) int {
	if len(settings) == 0 {
		return 0
	}
	n := thingBytes + written(of)
	for name, value := range settings {
		n += written(name) + written(value)
	}
	return n
}

func aclWeight(a metadata.ACL) int {
	return thingBytes + written(a.Name) + written(a.Principal) + written(a.Host)
}

func quotaWeight(e metadata.QuotaEntity) int {
	return quotaBytes + written(e.User) + written(e.ClientID) + written(e.IP)
}

func credentialWeight(c metadata.Credential) int {
	return thingBytes + written(c.User) + base64.StdEncoding.EncodedLen(len(c.Salt)+len(c.StoredKey)+len(c.ServerKey))
}

func tokenWeight(t metadata.Token) int {
	return thingBytes + written(t.ID) + written(t.Owner) + written(t.Requester) + sum(t.Renewers, written)
}

// written is the weight of a string, in its quotes and with what follows it.
func written(s string) int {
	n := len(`"",`)
	for _, r := range s {
		switch {
		case r < ' ', r == '<', r == '>', r == '&', r == '\u2028', r == '\u2029', r == utf8.RuneError:
			n += len(`\u0000`)
		case r == '"', r == '\\':
			n += len(`\"`)
		default:
			n += utf8.RuneLen(r)
		}
	}
	return n
}

func sum[T any](all []T, weight func(T) int) (n int) {
	for _, one := range all {
		n += weight(one)
	}
	return n
}
