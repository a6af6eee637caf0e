package configdef

import (
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol"
)

// Support classifies the handling of a Kafka setting (ADR 25).
type Support int8

const (
	// Implemented settings take effect.
	Implemented Support = iota
	// NotApplicable settings are type-checked, reported at startup and ignored.
	NotApplicable
	// Rejected settings accept only the values that describe Troupe's fixed behavior.
	Rejected
)

func (s Support) String() string { return [...]string{"implemented", "not applicable", "rejected"}[s] }

// notApplicable marks s as having no effect. Its Doc must be a clause that states the reason.
func notApplicable(s Setting) Setting {
	s.Support = NotApplicable
	s.Doc = "Has no effect: " + s.Doc + "."
	return restorable(s)
}

// rejected restricts s to its default and the equivalent values. Its Doc must be a clause that
// states the reason.
func rejected(s Setting, equivalent ...string) Setting {
	reason := s.Doc
	allowed := append([]string{s.Default}, equivalent...)
	s.validate = func(v Value) *protocol.Error {
		if slices.Contains(allowed, v.text) {
			return nil
		}
		return v.invalid("%s; remove the setting", reason)
	}

	choices := strings.Join(allowed, " or ")
	if s.Default == "" {
		choices = "empty" + choices
	}
	s.Support = Rejected
	s.Doc = "Must be " + choices + ": " + reason + "."
	return restorable(s)
}

const (
	majorityWrites  = "a write requires a majority of the replicas, so the replication factor determines durability"
	noPlugins       = "Troupe cannot load Java plugins"
	noPolicyPlugins = "the topic.policy settings replace Java policy plugins"
	securityPackage = "org.apache.kafka.common.security."
)

// pluginSetting defines a setting that names a Java class. It accepts only the given built-in
// classes, whose behavior Troupe implements.
func pluginSetting(name, defaultValue string, equivalent ...string) Setting {
	return rejected(stringSetting(name, defaultValue, "", noPlugins), equivalent...)
}

// rejectedSettings returns the unimplemented broker settings that are unsafe to ignore.
func rejectedSettings() []Setting {
	return allReadOnly([]Setting{
		rejected(stringSetting("alter.config.policy.class.name", "", "", noPolicyPlugins)),
		pluginSetting("client.quota.callback.class", ""),
		rejected(stringSetting("create.topic.policy.class.name", "", "", noPolicyPlugins)),
		rejected(listSetting("group.share.assignors", "simple", noPlugins)),
		pluginSetting("group.share.dlq.manager.class.name",
			"org.apache.kafka.server.share.dlq.DefaultShareGroupDLQManager"),
		pluginSetting("group.share.persister.class.name",
			"org.apache.kafka.server.share.persister.DefaultStatePersister"),
		rejected(boolSetting("log.cleaner.enable", "true", "", "log compaction cannot be disabled")),
		pluginSetting("principal.builder.class", securityPackage+"authenticator.DefaultKafkaPrincipalBuilder"),
		rejected(boolSetting("sasl.oauthbearer.allow.unverified.issuer", "false", "",
			"the token issuer is always verified")),
		pluginSetting("sasl.oauthbearer.jwt.validator.class",
			securityPackage+"oauthbearer.DefaultJwtValidator", securityPackage+"oauthbearer.BrokerJwtValidator"),
		pluginSetting("sasl.server.callback.handler.class", "",
			securityPackage+"oauthbearer.OAuthBearerValidatorCallbackHandler",
			securityPackage+"plain.internals.PlainServerCallbackHandler"),
		pluginSetting("security.providers", ""),
		pluginSetting("ssl.engine.factory.class", "", securityPackage+"ssl.DefaultSslEngineFactory"),
		pluginSetting("ssl.keymanager.algorithm", "SunX509", "PKIX"),
		pluginSetting("ssl.provider", "", "SunJSSE"),
		pluginSetting("ssl.trustmanager.algorithm", "PKIX", "SunX509"),
		rejected(stringSetting("metadata.log.dir", "", "", "the metadata is stored in data.dir with the records")),
		rejected(intSetting("share.coordinator.state.topic.min.isr", "2", "", 1, majorityWrites), "1"),
		rejected(intSetting("transaction.state.log.min.isr", "2", "", 1, majorityWrites), "1"),
		rejected(boolSetting("transaction.two.phase.commit.enable", "false", "",
			"external two-phase commit (KIP-939) is not supported")),
	})
}

// IsSecurityName reports whether name is in a namespace of security settings. An unknown name in
// these namespaces must be rejected, because ignoring it could leave the node unprotected.
func IsSecurityName(name string) bool {
	return hasAnyPrefix(name, "admin.", "allow.everyone.", "audit.", "authorizer.", "delegation.token.", "listener.",
		"peer.tls.", "principal.", "sasl.", "security.", "ssl.", "super.", "topic.policy.")
}

func hasAnyPrefix(name string, prefixes ...string) bool {
	return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(name, prefix) })
}
