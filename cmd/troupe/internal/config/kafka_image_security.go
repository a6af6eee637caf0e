package config

import (
	"bytes"
	"errors"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/security/authn"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// unreadPropertiesDirs are the other configuration directories of Kafka's images, relative to
// KafkaImage.Root. Whether a server.properties in them applies depends on the image and its version.
var unreadPropertiesDirs = []string{
	"etc/kafka", "etc/kafka/kraft", "etc/kafka/docker", "opt/kafka/config", "opt/kafka/config/kraft",
	"bitnami/kafka/conf", "bitnami/kafka/config/kraft", "opt/bitnami/kafka/conf", "opt/bitnami/kafka/config/kraft",
}

const propertiesRemedy = "mount the broker's only properties file on /" + mountedProperties +
	", or select it with kafka-server-start FILE"

// rejectUnreadProperties rejects a mounted server.properties that the node does not read, because
// that file could require authentication.
func (l *imageLoader) rejectUnreadProperties(file string) {
	// Bitnami's variable needs no error if it names the file in use, or a file that is checked below.
	if named := l.pending["conf.file"]; named != "" && named != file {
		isChecked := !isProperties(file) && slices.Contains(propertiesFiles, strings.TrimPrefix(named, "/"))
		if !isChecked {
			l.addErrorf("%s is not supported, and its file could secure the broker: remove it, and %s",
				l.label("conf.file"), propertiesRemedy)
		}
	}

	// Kafka also ignores every other file if the command line selects one.
	if isProperties(file) {
		return
	}

	dirs := slices.Clone(unreadPropertiesDirs)
	if dir := l.pending["mounted.conf.dir"]; dir != "" { // Bitnami's replacement for /bitnami/kafka/config
		dirs = append(dirs, strings.TrimPrefix(dir, "/"))
	}
	candidates := slices.Clone(propertiesFiles)
	for _, dir := range dirs {
		candidates = append(candidates, path.Join(dir, "server.properties"))
	}

	_, used, _ := l.readMountedProperties() // readFile reports the error.
	for _, candidate := range candidates {
		data, err := fs.ReadFile(l.Root, candidate)
		isApplied := err == nil && bytes.Equal(data, used)
		if !isApplied && !errors.Is(err, fs.ErrNotExist) {
			l.addErrorf("/%s would have no effect, but could secure the broker: %s", candidate, propertiesRemedy)
		}
	}
}

// rejectSecurityRequests rejects the variables of other images that ask for security which the node
// would not provide. Their harmless values only cause the warning about unknown names.
func (l *imageLoader) rejectSecurityRequests(environ []string) {
	const listenerRemedy = "define a secured listener in KAFKA_LISTENERS and KAFKA_LISTENER_SECURITY_PROTOCOL_MAP"
	reject := func(variable, remedy string) {
		l.addErrorf("%s is not supported, and ignoring it could leave the broker open: remove it, and %s; "+
			"see %ssecurity.md", variable, remedy, guidesURL)
	}

	if suggestsSecurity(l.pending["client.protocol"]) {
		reject(l.label("client.protocol"), listenerRemedy)
	}

	// A listener that exists has its own security settings, which the node applies.
	if name := l.pending["client.listener.name"]; suggestsSecurity(name) && !l.hasListener(name) {
		reject(l.label("client.listener.name"), listenerRemedy)
	}

	// The standard authorizer replaces Confluent's providers of ACLs, but not its role bindings.
	const providers = "confluent.authorizer.access.rule.providers"
	hasAuthorizer := l.pending["authorizer.class.name"] != "" || l.values["authorizer.class.name"] != ""
	isUnenforced := func(provider string) bool {
		providesACLs := provider == "ZK_ACL" || provider == "KRAFT_ACL"
		return !hasAuthorizer || !providesACLs
	}
	if slices.ContainsFunc(splitList(l.pending[providers]), isUnenforced) {
		reject(l.label(providers), "use ACLs with KAFKA_AUTHORIZER_CLASS_NAME")
	}

	// wurstmeister/kafka runs this script before the broker, so it can change any setting.
	for _, entry := range environ {
		variable, script, _ := strings.Cut(entry, "=")
		if strings.TrimPrefix(variable, "KAFKA_") == "CUSTOM_INIT_SCRIPT" && strings.TrimSpace(script) != "" {
			reject(variable, "express the script's changes as KAFKA_* variables")
		}
	}
}

// initScriptsDir contains the scripts that Bitnami's image runs before the broker. It is
// relative to KafkaImage.Root.
const initScriptsDir = "docker-entrypoint-initdb.d"

// rejectInitScripts rejects Bitnami's initialization scripts, because they can change any setting.
func (l *imageLoader) rejectInitScripts() {
	const remedy = "express the changes as KAFKA_* variables, and remove the mount"

	err := fs.WalkDir(l.Root, initScriptsDir, func(file string, _ fs.DirEntry, err error) error {
		if strings.HasSuffix(file, ".sh") {
			l.addErrorf("/%s would not run, but could secure the broker: %s", file, remedy)
		}
		return err
	})
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		l.addErrorf("scripts in /%s would not run, and listing them failed: %w; %s", initScriptsDir, err, remedy)
	}
}

var (
	// jvmVariable matches the variables that Kafka's scripts or the JVM read as JVM options.
	jvmVariable = regexp.MustCompile(`^(KAFKA_(\w+_)?OPTS|EXTRA_ARGS|JAVA_OPTS|(JAVA_TOOL|JDK_JAVA|_JAVA)_OPTIONS)$`)

	// revocationOption captures the name of an option that enables checks for revoked certificates.
	revocationOption = regexp.MustCompile(
		`-D(com\.sun\.net\.ssl\.checkRevocation|com\.sun\.security\.enableCRLDP|ocsp\.enable)=["']?(?i:true)`)

	// jvmOptionsFile matches the options that read further options from a file. "@@" is a literal "@".
	jvmOptionsFile = regexp.MustCompile(`(^|\s)["']?(@[^@]|-XX:VMOptionsFile=)`)

	// jvmSecurityOption matches the other options that configure TLS or authentication.
	jvmSecurityOption = regexp.MustCompile(`-D(java\.security|javax\.net\.ssl|jdk\.tls|jdk\.certpath)\.`)
)

// checkJVMSecurityOptions rejects the JVM options that enable certificate revocation, because the
// node would accept revoked certificates, and the files that could contain such options. It warns
// about the other security options.
func (l *imageLoader) checkJVMSecurityOptions(environ []string) {
	var ignored []string
	for _, entry := range slices.Sorted(slices.Values(environ)) {
		variable, options, _ := strings.Cut(entry, "=")
		if !jvmVariable.MatchString(variable) {
			continue
		}

		if option := revocationOption.FindStringSubmatch(options); option != nil {
			l.addErrorf("%s sets %s, but Troupe supports neither CRLs nor OCSP and would accept revoked "+
				"certificates: deny their principals with ACLs or replace the CA, then remove the option",
				variable, option[1])
		}
		if jvmOptionsFile.MatchString(options) {
			l.addErrorf("%s reads JVM options from a file, which could contain security settings: replace @FILE "+
				"or -XX:VMOptionsFile with the options in the file", variable)
		}

		// translateJVMOptions applies or reports the options in KAFKA_OPTS.
		if variable != l.variables["opts"] && jvmSecurityOption.MatchString(options) {
			ignored = append(ignored, variable)
		}
	}

	l.warnList("the JVM's security options in these variables have no effect", ignored)
}

// checkBitnamiClientAuth requires an explicit ssl.client.auth for each SSL listener that Bitnami's
// scripts would configure. They require client certificates by default, and Kafka does not.
func (l *imageLoader) checkBitnamiClientAuth(environ []string) {
	const setting = "ssl.client.auth"
	isBitnamiVariable := func(entry string) bool {
		return strings.HasPrefix(entry, bitnamiPrefix) || strings.HasPrefix(entry, "ALLOW_PLAINTEXT_LISTENER=")
	}
	hasBitnamiKeystore := strings.Contains(l.values["ssl.keystore.location"], "/bitnami/")
	replacesBitnami := hasBitnamiKeystore || slices.ContainsFunc(environ, isBitnamiVariable)
	if !replacesBitnami || l.fileExcludesVariables || configdef.Trim(l.values[setting]) != "" {
		return
	}

	for _, listener := range listenerNames(l.values["listeners"]) {
		// The broker-wide setting does not apply to SASL_SSL. An invalid map is reported later.
		protocol, _ := authn.ProtocolOf(listener, l.values["listener.security.protocol.map"])
		hasOwnSetting := configdef.Trim(l.values[configdef.ListenerPrefix(listener)+setting]) != ""
		if protocol.TLS() && !protocol.SASL() && !hasOwnSetting {
			l.addErrorf("listener %s uses SSL without %s, for which Bitnami's image requires client certificates "+
				"and Kafka does not: set KAFKA_CFG_SSL_CLIENT_AUTH=required, or none to accept every client",
				listener, setting)
		}
	}
}

// suggestsSecurity reports whether a protocol or a listener name refers to SASL or TLS.
func suggestsSecurity(name string) bool {
	name = strings.ToUpper(name)
	return strings.Contains(name, "SASL") || strings.Contains(name, "SSL") || strings.Contains(name, "TLS")
}

// hasListener reports whether the configuration defines or advertises a listener with the name.
func (l *imageLoader) hasListener(name string) bool {
	for _, list := range []string{l.values["listeners"], l.pending["listeners"], l.pending["advertised.listeners"]} {
		if slices.Contains(listenerNames(list), strings.ToUpper(name)) {
			return true
		}
	}
	return false
}
