package metaclient

import (
	"encoding/base64"
	"reflect"
	"unicode/utf8"

	"github.com/troupe-mq/troupe/protocol/fairshare"
	"github.com/troupe-mq/troupe/raft/metadata"
)

// Upper estimates of each object's size in a metadata snapshot, excluding names. Sizes are
// estimated because encoding a snapshot can take seconds.
const (
	entityBytes        = 160 // a topic, ACL, credential, token or configured resource
	quotaBytes         = 320 // assumes that every limit is set
	partitionBytes     = 256
	replicaBytes       = 112
	initialMemberBytes = 16
	mirrorLinkBytes    = 200 // includes the mirror name
	cutoverBytes       = 128
	offsetBytes        = 21
)

// chargeImageChanges adds the estimated size of after minus that of before to the owners' usage, in bytes. It skips
// structures that the images share.
func chargeImageChanges(usage *fairshare.Usage, before, after *metadata.Image) {
	charge := func(owner fairshare.ID, n int) { usage.Add(fairshare.Tenant{ID: owner}, int64(n)) }

	isSameTopic := func(a, b *metadata.Topic) bool { return a == b }
	forEachChange(before.Topics, after.Topics, isSameTopic, func(name string, t *metadata.Topic, sign int) {
		charge(t.Owner, sign*topicSize(name, t.Configs))
		if t.Mirror != nil {
			charge(t.Owner, sign*(mirrorLinkBytes+len(t.Mirror.Shared)*offsetBytes))
		}
		if t.Cutover != nil {
			charge(t.Owner, sign*cutoverBytes)
		}
		charge(t.Owner, sign*2*len(t.RestoredFrom)) // includes the field names

		for i, p := range t.Partitions {
			size := partitionSize(name, len(p.InitialReplicas), len(p.Replicas)+len(p.Leaving))
			charge(t.PartitionOwner(i), sign*size)
		}
	})

	forEachChange(before.GroupConfigs, after.GroupConfigs, isSameMap, func(id string, s map[string]string, sign int) {
		owners := after.GroupOwners
		if sign < 0 {
			owners = before.GroupOwners
		}
		charge(owners[id], sign*settingsSize(id, s))
		if owners[id] != 0 {
			charge(owners[id], sign*jsonStringSize(id)) // the key in GroupOwners
		}
	})

	forEachChange(before.Tokens, after.Tokens, hasConstantSize, func(_ string, t metadata.Token, sign int) {
		charge(fairshare.IDOf(t.Requester), sign*tokenSize(t))
	})
	charge(0, unownedSizeDelta(before, after))
}

// unownedSizeDelta returns the estimated growth of the objects that have no owner, in bytes.
func unownedSizeDelta(before, after *metadata.Image) int {
	nodeConfigs := mapSizeDelta(before.NodeConfigs, after.NodeConfigs, isSameMap,
		func(_ metadata.NodeID, s map[string]string) int { return settingsSize("", s) })
	subscriptions := mapSizeDelta(before.ClientMetrics, after.ClientMetrics, isSameMap, settingsSize)
	acls := mapSizeDelta(aclsOf(before), aclsOf(after), isSameSlice,
		func(_ string, list []metadata.ACL) int { return sum(list, aclSize) })
	quotas := mapSizeDelta(quotasOf(before), quotasOf(after), hasConstantSize,
		func(e metadata.QuotaEntity, _ metadata.Quota) int { return quotaSize(e) })
	credentials := mapSizeDelta(before.Credentials, after.Credentials, hasSameSaltLength,
		func(_ metadata.CredentialKey, c metadata.Credential) int { return credentialSize(c) })

	return nodeConfigs + subscriptions + acls + quotas + credentials
}

// mapSizeDelta returns the estimated size of after minus that of before. same reports whether two
// values of a key are known to have equal size.
func mapSizeDelta[K comparable, V any](before, after map[K]V, same func(a, b V) bool, sizeOf func(K, V) int) (n int) {
	forEachChange(before, after, same, func(key K, value V, sign int) { n += sign * sizeOf(key, value) })
	return n
}

// forEachChange calls visit with sign -1 for each removed or replaced value, and with sign 1 for each new value.
func forEachChange[K comparable, V any](before, after map[K]V, same func(a, b V) bool, visit func(K, V, int)) {
	if isSameMap(before, after) {
		return
	}

	common := 0
	for key, value := range after {
		if old, had := before[key]; !had {
			visit(key, value, 1)
		} else {
			common++
			if !same(old, value) {
				visit(key, old, -1)
				visit(key, value, 1)
			}
		}
	}

	if common == len(before) {
		return
	}
	for key, old := range before {
		if _, stays := after[key]; !stays {
			visit(key, old, -1)
		}
	}
}

// isSameMap reports whether a and b are the same map. Images are immutable, so this implies equal
// contents.
func isSameMap[K comparable, V any](a, b map[K]V) bool {
	return reflect.ValueOf(a).UnsafePointer() == reflect.ValueOf(b).UnsafePointer()
}

func isSameSlice(a, b []metadata.ACL) bool { return len(a) == len(b) && &a[0] == &b[0] }

func hasSameSaltLength(a, b metadata.Credential) bool { return len(a.Salt) == len(b.Salt) }

// hasConstantSize is the comparison for values whose estimated size never changes.
func hasConstantSize[V any](_, _ V) bool { return true }

func aclsOf(i *metadata.Image) map[string][]metadata.ACL {
	if i.ACLs == nil {
		return nil
	}
	return i.ACLs.ByPrincipal
}

func quotasOf(i *metadata.Image) map[metadata.QuotaEntity]metadata.Quota {
	if i.Quotas == nil {
		return nil
	}
	return i.Quotas.ByEntity
}

// topicSize estimates a topic's size in bytes, excluding its partitions.
func topicSize(name string, configs map[string]string) int {
	return entityBytes + settingsSize(name, configs) + len(name)
}

// partitionSize estimates a partition's size in bytes. Topic names never need JSON escaping.
func partitionSize(topic string, initialMembers, replicas int) int {
	return partitionBytes + len(topic) + initialMembers*initialMemberBytes + replicas*replicaBytes
}

// settingsSize estimates the size of a resource's settings in bytes. A resource without settings is
// not stored.
func settingsSize(resource string, settings map[string]string) int {
	if len(settings) == 0 {
		return 0
	}

	n := entityBytes + jsonStringSize(resource)
	for name, value := range settings {
		n += jsonStringSize(name) + jsonStringSize(value)
	}
	return n
}

func aclSize(a metadata.ACL) int {
	return entityBytes + jsonStringSize(a.Name) + jsonStringSize(a.Principal) + jsonStringSize(a.Host)
}

func quotaSize(e metadata.QuotaEntity) int {
	return quotaBytes + jsonStringSize(e.User) + jsonStringSize(e.ClientID) + jsonStringSize(e.IP)
}

func credentialSize(c metadata.Credential) int {
	return entityBytes + jsonStringSize(c.User) +
		base64.StdEncoding.EncodedLen(len(c.Salt)+len(c.StoredKey)+len(c.ServerKey))
}

func tokenSize(t metadata.Token) int {
	n := entityBytes + jsonStringSize(t.ID) + jsonStringSize(t.Owner) + jsonStringSize(t.Requester) +
		sum(t.Renewers, jsonStringSize) + sum(t.PlainUsers, jsonStringSize)

	for _, digest := range t.PlainDigests {
		n += len(`"PlainDigests":["",],`) + base64.StdEncoding.EncodedLen(len(digest))
	}
	for user := range t.UserEpochs {
		n += len(`"UserEpochs":{:18446744073709551615},`) + jsonStringSize(user)
	}
	return n
}

// jsonStringSize returns the encoded size of s, including quotes and a separator.
func jsonStringSize(s string) int {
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

func sum[T any](all []T, sizeOf func(T) int) (n int) {
	for _, item := range all {
		n += sizeOf(item)
	}
	return n
}
