package configdef

import (
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// securitySettings are the settings by which clients prove who they are, by Kafka's names but for
// sasl.plain.users.file. Each can be set for one listener: listener.name.NAME.SETTING, with the
// listener's name in small letters. actors/security/authn reads them.
var securitySettings = []Setting{
	text("ssl.keystore.type", "", "", "PEM or PKCS12; empty: as the file says. Java's own format (JKS) is not read."),
	text("ssl.keystore.location", "", "", "The key and the certificates of a listener with TLS: a file, or several with commas between. Read again when it changes."),
	secret("ssl.keystore.password", "The password of a PKCS12 key store."),
	secret("ssl.keystore.key", "The private key as PEM, in place of a file."),
	secret("ssl.key.password", "The password of a private key that is encrypted in PEM (PKCS#8: BEGIN ENCRYPTED PRIVATE KEY), in a file or in ssl.keystore.key; for that of peer.tls.certificate, too."),
	text("ssl.keystore.certificate.chain", "", "", "The certificates as PEM, the listener's own first, in place of a file."),
	text("ssl.truststore.type", "", "", "As ssl.keystore.type."),
	text("ssl.truststore.location", "", "", "The authorities that vouch for clients' certificates: files with commas between. Read again when they change."),
	secret("ssl.truststore.password", "The password of a PKCS12 trust store."),
	text("ssl.truststore.certificates", "", "", "The authorities as PEM, in place of a file."),
	ignoreCase(word("ssl.client.auth", "none", "", "Whether clients show a certificate: required, requested (they may) or none.", "required", "requested", "none")),
	list("ssl.enabled.protocols", "TLSv1.2,TLSv1.3", "Versions of TLS that are spoken; older ones are not."),
	list("ssl.cipher.suites", "", "Cipher suites of TLS 1.2; empty: all that are safe. Those of TLS 1.3 are always there."),
	text("ssl.principal.mapping.rules", "DEFAULT", "", "How the name in a client's certificate becomes a user's: RULE:pattern/replacement/[L|U] or DEFAULT, with commas between; the first that fits counts."),
	list("sasl.enabled.mechanisms", "SCRAM-SHA-256,SCRAM-SHA-512", "How clients log in at listeners with SASL: SCRAM-SHA-256, SCRAM-SHA-512, PLAIN, OAUTHBEARER."),
	secret("sasl.jaas.config", "Users of PLAIN as Kafka's JAAS text has them: user_NAME=\"PASSWORD\"."),
	text("sasl.scram.first.users.file", "", "", "Who can log in to a cluster that has no users yet: a file with lines of user:password. They become users as all others; afterwards the file says nothing."),
	text("sasl.plain.users.file", "", "", "Users of PLAIN besides those that have credentials for SCRAM: a file with lines of user:password. Read again when it changes."),
	integer("sasl.server.max.receive.size", "524288", "", 1024, "The largest request before a client has logged in, and while it renews its login, in bytes."),
	long("connections.max.reauth.ms", "0", "", 0, maxLong, "How long a login holds; clients renew it on the same connection (KIP-368). 0: as long as the connection, or the token."),
	integer("connection.failed.authentication.delay.ms", "100", "", 0, "How long a client waits to hear that it was refused."),
	text("sasl.oauthbearer.jwks.endpoint.url", "", "", "Where the keys are that tokens are signed by: https, http or file."),
	long("sasl.oauthbearer.jwks.endpoint.refresh.ms", "3600000", "", 1, maxLong, "How often the keys are fetched; one that is not known is asked for at once."),
	list("sasl.oauthbearer.expected.audience", "", "Whom tokens must be made for, one of these. Needed."),
	text("sasl.oauthbearer.expected.issuer", "", "", "Who must have made the tokens. Needed."),
	integer("sasl.oauthbearer.clock.skew.seconds", "30", "", 0, "How far clocks of issuer and broker may be apart."),
	text("sasl.oauthbearer.sub.claim.name", "sub", "", "The claim that names the user."),
}

// tokenSettings are the settings of delegation tokens, Kafka's own.
var tokenSettings = []Setting{
	secret(TokenSecret, "What delegation tokens are made with, the same on every node; empty: there are none (KIP-48)."),
	long("delegation.token.max.lifetime.ms", "604800000", "", 1, maxLong, "How long a delegation token lives at most, however often it is renewed."),
	long("delegation.token.expiry.time.ms", "86400000", "", 1, maxLong, "How long a delegation token lives unless it is renewed."),
	long("delegation.token.expiry.check.interval.ms", "3600000", "", 1, maxLong, "How often those that have expired are removed. They count no more from the moment on."),
}

// TokenSecret is the setting that makes delegation tokens possible.
const TokenSecret = "delegation.token.secret.key"

// secret describes a setting whose value is never told.
func secret(name, doc string) Setting {
	return Setting{Name: name, Type: kmsg.ConfigTypePassword, Doc: doc}
}

// Secret reports whether the value of the setting is never told.
func (c *Setting) Secret() bool { return c.Type == kmsg.ConfigTypePassword }

// perListener are the same as given for one listener: at the start, too, and not by a client, whose
// secrets would stand in the metadata for nothing.
var perListener = byName(allFixed(securitySettings))

func allFixed(configs []Setting) (all []Setting) {
	for _, c := range configs {
		all = append(all, readOnly(c))
	}
	return all
}

// ofListener returns the description of a setting that is given for one listener, or for a
// mechanism of it (listener.name.external.plain.sasl.jaas.config); nil if it is none.
func ofListener(name string) *Setting {
	rest, ok := strings.CutPrefix(name, "listener.name.")
	if !ok {
		return nil
	}
	_, rest, _ = strings.Cut(rest, ".")
	for _, mechanism := range []string{"plain.", "scram-sha-256.", "scram-sha-512.", "oauthbearer."} {
		rest = strings.TrimPrefix(rest, mechanism)
	}
	return perListener[rest]
}
