package metadata

import (
	"cmp"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/troupe-mq/troupe/protocol"
)

// TopicOperation is a change that a topic can reject because of its purpose or state.
type TopicOperation int8

const (
	// OpProduce appends a client's records, including dead-letter records.
	OpProduce TopicOperation = iota + 1
	// OpAddToTransaction adds partitions of the topic to a client's transaction.
	OpAddToTransaction
	// OpDeleteRecords advances a log start offset at a client's request.
	OpDeleteRecords
	// OpCreatePartitions increases the partition count at a client's request.
	OpCreatePartitions
	// OpDeleteTopic deletes the topic at a client's request.
	OpDeleteTopic
	// OpBrokerWrite is a change that the broker originates: a transaction marker, a schema registry
	// record or the attachment of a mirror.
	OpBrokerWrite
)

// CheckOperation returns the error for the client if t does not accept op. It does not check ACLs or
// leadership. The mirror or restore that fills a topic is fenced by its import session instead.
//
// Only the result for OpBrokerWrite may be used to apply a command, because other results can depend
// on the node's static settings.
func (i *Image) CheckOperation(t *Topic, op TopicOperation) *protocol.Error {
	switch op {
	case OpProduce:
		return cmp.Or(t.checkNotInternal(kerr.InvalidTopicException, "clients cannot write to it"),
			i.checkNotRegistryOwned(t), t.checkNotImporting())
	case OpAddToTransaction:
		// As in Kafka, clients may not cause marker writes to internal topics. A topic that is being
		// imported rejects the subsequent Produce request, whose response can state the reason.
		return cmp.Or(t.checkNotInternal(kerr.TopicAuthorizationFailed, "clients cannot add it to a transaction"),
			i.checkNotRegistryOwned(t))
	case OpDeleteRecords:
		return cmp.Or(t.checkNotInternal(kerr.InvalidTopicException, "its records cannot be deleted"),
			i.checkNotRegistryOwned(t), t.checkNotImporting(), t.checkNotCompactOnly(), t.CheckNotProtected())
	case OpCreatePartitions:
		return cmp.Or(
			t.checkNotInternal(kerr.InvalidPartitions, "its partition count determines coordinator assignment"),
			i.checkNotRegistryOwned(t), t.checkNotImporting())
	case OpDeleteTopic:
		return cmp.Or(
			t.checkNotInternal(kerr.InvalidTopicException, "it stores coordinator state and cannot be deleted"),
			i.checkSchemasDeletable(t), t.CheckNotProtected())
	case OpBrokerWrite:
		return t.checkNotImporting()
	}
	return protocol.Errorf(kerr.UnknownServerError, "unknown operation %d on topic %q", op, t.Name)
}

func (t *Topic) checkNotInternal(code *kerr.Error, reason string) *protocol.Error {
	if !t.Internal {
		return nil
	}
	return protocol.Errorf(code, "topic %q is internal: %s", t.Name, reason)
}

func (i *Image) checkNotRegistryOwned(t *Topic) *protocol.Error {
	if !i.RegistryOwns(t.Name) {
		return nil
	}
	return protocol.Errorf(kerr.PolicyViolation, "topic %q belongs to the built-in schema registry: use its REST "+
		"API, or unset schema.registry.listen on all nodes to use an external registry", t.Name)
}

// checkNotImporting rejects a topic that a mirror or restore is filling.
func (t *Topic) checkNotImporting() *protocol.Error {
	if t.Mirror.Active() {
		return protocol.Errorf(kerr.PolicyViolation,
			"topic %q is a read-only mirror: write to the source cluster, or run `troupe mirror promote %s`",
			t.Name, t.Mirror.Name)
	}
	return t.CheckAvailable()
}

// checkNotCompactOnly rejects a topic whose oldest records may still hold current state, as Kafka does.
func (t *Topic) checkNotCompactOnly() *protocol.Error {
	if policy := t.Settings().Policy; policy.Compact && !policy.Delete {
		return protocol.Errorf(kerr.PolicyViolation,
			"records of topic %s cannot be deleted: its cleanup.policy is compact", t.Name)
	}
	return nil
}

// checkSchemasDeletable rejects the schema registry's topic unless its deletion has been enabled. A
// read-only mirror or an unfinished restore can be deleted, because it is only a copy, which a
// failback must be able to replace. The permission is a topic setting, so it ends with the topic.
func (i *Image) checkSchemasDeletable(t *Topic) *protocol.Error {
	const setting = "troupe.registry.deletable"
	isCopy := t.Mirror.Active() || t.Restoring
	if !i.RegistryOwns(t.Name) || isCopy || i.local.TopicSetting(i, t, setting).Bool() {
		return nil
	}
	return protocol.Errorf(kerr.PolicyViolation, "deleting topic %s would delete all schemas and let the registry "+
		"reuse their IDs: to allow this, run `troupe topic alter %[1]s --set %s=true`", t.Name, setting)
}
