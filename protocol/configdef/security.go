package configdef

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// securitySettings are the TLS and SASL settings read by actors/security/authn. The names match
// Kafka's, except for the SASL files, the groups claim and the proxies. See lookupListenerSetting
// for per-listener overrides.
var securitySettings = []Setting{
	stringSetting("ssl.keystore.type", "", "",
		"Keystore format: PEM, PKCS12 or JKS. If empty, the format is detected from the file."),
	stringSetting("ssl.keystore.location", "", "",
		"Comma-separated paths of the files containing a TLS listener's private key and "+
			"certificates. Reloaded on change."),
	passwordSetting("ssl.keystore.password", "Password of the PKCS12 or JKS keystore."),
	passwordSetting("ssl.keystore.key", "Inline PEM private key, as an alternative to ssl.keystore.location."),
	passwordSetting("ssl.key.password",
		"Password of an encrypted PKCS#8 PEM private key (BEGIN ENCRYPTED PRIVATE KEY) in a "+
			"file or in ssl.keystore.key, or of a JKS key. Also used for the key of peer.tls.certificate."),
	stringSetting("ssl.keystore.certificate.chain", "", "",
		"Inline PEM certificate chain, leaf certificate first, as an alternative to ssl.keystore.location."),
	stringSetting("ssl.truststore.type", "", "",
		"Truststore format: PEM, PKCS12 or JKS. If empty, the format is detected from the file."),
	stringSetting("ssl.truststore.location", "", "",
		"Comma-separated paths of the CA certificates used to verify client certificates "+
			"(mTLS). Reloaded on change."),
	passwordSetting("ssl.truststore.password", "Password of the PKCS12 or JKS truststore."),
	stringSetting("ssl.truststore.certificates", "", "",
		"Inline PEM CA certificates, as an alternative to ssl.truststore.location."),
	boolSetting("ssl.allow.dn.changes", "false", "",
		"Whether a dynamic keystore update may change the certificate's distinguished name."),
	boolSetting("ssl.allow.san.changes", "false", "",
		"Whether a dynamic keystore update may remove subject alternative names from the certificate."),
	ignoreCase(public(enumSetting("ssl.client.auth", "none", "",
		"Client certificate authentication (mTLS): required, requested (optional) or none. Applies to a "+
			"SASL_SSL listener only if set with the listener prefix.",
		"required", "requested", "none"))),
	listSetting("ssl.enabled.protocols", "TLSv1.2,TLSv1.3",
		"Enabled TLS versions. Versions before TLS 1.2 are not supported."),
	listSetting("ssl.cipher.suites", "",
		"Enabled cipher suites. If empty, all secure suites are enabled. A TLS version without a listed "+
			"suite is disabled. List either all three TLS 1.3 suites or none."),
	stringSetting("ssl.principal.mapping.rules", "DEFAULT", "",
		"Comma-separated rules that map a client certificate's distinguished name to a "+
			"username: RULE:pattern/replacement/[L|U] or DEFAULT. The first matching rule applies."),
	public(listSetting("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512",
		"Authentication mechanisms enabled on SASL listeners: SCRAM-SHA-256, SCRAM-SHA-512, "+
			"PLAIN or OAUTHBEARER.")),
	passwordSetting("sasl.jaas.config", "JAAS configuration that defines SASL/PLAIN users as user_NAME=\"PASSWORD\"."),
	stringSetting("sasl.jaas.file", "", "",
		"Path of a JAAS file, as in Java's java.security.auth.login.config. Its LISTENER.KafkaServer or "+
			"KafkaServer section applies if sasl.jaas.config is not set. Read at startup."),
	stringSetting("sasl.scram.bootstrap.users.file", "", "",
		"Path of a file with user:password lines that creates the cluster's initial SCRAM "+
			"users. Ignored once the cluster has had any user."),
	stringSetting("sasl.plain.users.file", "", "",
		"Path of a file with user:password lines that defines SASL/PLAIN users in addition to "+
			"the SCRAM users. Reloaded on change."),
	intSetting("sasl.server.max.receive.size", "524288", "", 1024,
		"Maximum request size before authentication and during reauthentication, in bytes."),
	longSetting("connections.max.reauth.ms", "0", "", 0, maxLong,
		"Session lifetime in milliseconds, within which a client must reauthenticate on the "+
			"same connection (KIP-368). If 0, the session lasts until the connection closes or "+
			"its token expires."),
	intSetting("connection.failed.authentication.delay.ms", "100", "", 0,
		"Delay before responding to a failed authentication attempt, in milliseconds."),
	proxyAddressesSetting(),
	urlSetting("sasl.oauthbearer.jwks.endpoint.url",
		"URL (https, http or file) of the JWKS used to verify OAuth token signatures."),
	longSetting("sasl.oauthbearer.jwks.endpoint.refresh.ms", "3600000", "", 1, maxLong,
		"JWKS refresh interval in milliseconds. An unknown key ID triggers an immediate refresh."),
	listSetting("sasl.oauthbearer.expected.audience", "",
		"Accepted OAuth token audiences (aud claim); at least one must match. Required for OAUTHBEARER "+
			"unless sasl.oauthbearer.allow.unverified.audience is true."),
	boolSetting("sasl.oauthbearer.allow.unverified.audience", "false", "",
		"Whether sasl.oauthbearer.expected.audience may be empty. Tokens with any audience or without "+
			"an audience are then accepted."),
	stringSetting("sasl.oauthbearer.groups.claim.name", "", "",
		"Name or dot-separated path of the OAuth token claim that lists the user's groups. ACLs for "+
			"Group:NAME apply to the members. If empty, users have no groups."),
	boolSetting("sasl.oauthbearer.groups.claim.required", "true", "",
		"Whether to reject tokens that lack the claim in sasl.oauthbearer.groups.claim.name."),
	stringSetting("sasl.oauthbearer.expected.issuer", "", "",
		"Expected OAuth token issuer (iss claim). Required for OAUTHBEARER."),
	intSetting("sasl.oauthbearer.clock.skew.seconds", "30", "", 0,
		"Allowed clock skew between the OAuth token issuer and the broker, in seconds."),
	stringSetting("sasl.oauthbearer.sub.claim.name", "sub", "",
		"Name of the OAuth token claim that contains the username."),
	notApplicable(urlSetting("sasl.oauthbearer.token.endpoint.url", peerTLS)),
}

// tokenSettings are Kafka's delegation token settings.
var tokenSettings = []Setting{
	passwordSetting(TokenSecret, "Secret key for generating and verifying delegation tokens (KIP-48). Must be "+
		"identical on all nodes. If empty, delegation tokens are disabled."),
	longSetting("delegation.token.max.lifetime.ms", "604800000", "", 1, maxLong,
		"Maximum lifetime of a delegation token including renewals, in milliseconds."),
	longSetting("delegation.token.expiry.time.ms", "86400000", "", 1, maxLong,
		"Time in milliseconds after which a delegation token expires unless it is renewed."),
	longSetting("delegation.token.expiry.check.interval.ms", "3600000", "", 1, maxLong,
		"Interval in milliseconds between deletions of expired delegation tokens. Tokens are "+
			"rejected as soon as they expire."),
}

// TokenSecret is the name of the setting that enables delegation tokens.
const TokenSecret = "delegation.token.secret.key"

// passwordSetting defines a sensitive setting.
func passwordSetting(name, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypePassword, Doc: doc}
}

func allReadOnly(configs []Setting) (all []Setting) {
	for _, c := range configs {
		all = append(all, readOnly(c))
	}
	return all
}

// lookupListenerSetting returns the definition of a listener- or mechanism-prefixed setting, such
// as listener.name.external.plain.sasl.jaas.config, or nil.
func lookupListenerSetting(name string) *Setting {
	rest, ok := strings.CutPrefix(name, "listener.name.")
	if !ok {
		return nil
	}
	listener, rest, _ := strings.Cut(rest, ".")
	if listener != strings.ToLower(listener) {
		return nil
	}

	if mechanism, base, _ := strings.Cut(rest, "."); allowsMechanismPrefix(mechanism, base) {
		return brokersByName[base]
	}

	isDynamic := isStoreSetting(rest) || rest == MaxConnections || rest == MaxConnectionRate
	if base := brokersByName[rest]; base != nil && isDynamic {
		dynamic := *base
		dynamic.Name = name
		dynamic.ReadOnly = false
		return &dynamic
	}

	allowsListenerPrefix := hasAnyPrefix(rest, "ssl.", "sasl.", "principal.", ProxyAddresses,
		"connections.max.reauth.ms", "connection.failed.authentication.delay.ms", "num.network.threads")
	isClusterWide := rest == "sasl.scram.bootstrap.users.file"
	if allowsListenerPrefix && !isClusterWide {
		return brokersByName[rest]
	}
	return nil
}

// allowsMechanismPrefix reports whether a setting can be overridden for a SASL mechanism.
func allowsMechanismPrefix(mechanism, name string) bool {
	switch mechanism {
	case "plain", "scram-sha-256", "scram-sha-512", "oauthbearer":
		return hasAnyPrefix(name, "sasl."+mechanism+".", "sasl.jaas.config", "connections.max.reauth.ms",
			"sasl.login.", "sasl.client.callback.", "sasl.server.callback.")
	}
	return false
}

// ListenerPrefix returns the prefix of a listener's overrides.
func ListenerPrefix(listener string) string {
	return "listener.name." + strings.ToLower(listener) + "."
}

// StoreListener returns the lowercase name of the listener whose keystore or truststore a setting
// overrides. It returns false for all other settings.
func StoreListener(name string) (listener string, ok bool) {
	rest, ok := strings.CutPrefix(name, "listener.name.")
	listener, rest, _ = strings.Cut(rest, ".")
	return listener, ok && isStoreSetting(rest)
}

func isStoreSetting(name string) bool {
	return hasAnyPrefix(name, "ssl.keystore.", "ssl.truststore.", "ssl.key.password")
}
