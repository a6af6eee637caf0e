package config

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/configprovider"
	"github.com/troupe-mq/troupe/cmd/troupe/internal/javaprops"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
	"github.com/troupe-mq/troupe/protocol/textfile"
)

// KafkaImage describes a container that is configured like apache/kafka, confluentinc/cp-kafka or
// bitnami/kafka.
type KafkaImage struct {
	Root     fs.FS  // the container's root directory
	Hostname string // advertised for listeners without a host
}

const (
	guidesURL       = "https://github.com/troupe-mq/troupe/blob/main/docs/guides/"
	kafkaImageGuide = guidesURL + "kafka-image.md"

	bitnamiPrefix = "KAFKA_CFG_"

	// imageSource is the source of settings that are derived from other settings.
	imageSource = "Kafka configuration"

	// These paths are relative to KafkaImage.Root.
	mountedProperties = "mnt/shared/config/server.properties"
	bitnamiProperties = "bitnami/kafka/config/server.properties"
	secretsDir        = "etc/kafka/secrets"
)

// propertiesFiles are the paths, relative to KafkaImage.Root, at which the images of Apache and
// Bitnami accept a mounted server.properties.
var propertiesFiles = []string{mountedProperties, bitnamiProperties, "opt/" + bitnamiProperties}

// The disk reserves of troupe dev and of the Kafka-compatible image. The server's defaults would
// reserve tens of gigabytes on a laptop, and all of a small volume.
const (
	DevMinFreePercent = "0"
	DevMinFreeBytes   = "536870912"
)

// imageLoader builds the server.properties that Kafka's images would generate, and imports it. Each
// variable takes effect, or is named in the log or in an error (ADR 25).
type imageLoader struct {
	*resolver
	KafkaImage
	pending   map[string]string // values to import, by setting name
	variables map[string]string // variable or flag that set a value, by setting name; absent for a file

	file       string            // path of the properties file in use, if any
	fileValues map[string]string // contents of file
	// fileExcludesVariables is set if the replaced image would read file instead of its variables.
	fileExcludesVariables bool

	hasClusterID bool // whether CLUSTER_ID is set
	hasZooKeeper bool // whether zookeeper.connect is set
}

// loadKafkaImage merges the Kafka configuration of a container, which has the lowest precedence.
func (r *resolver) loadKafkaImage(s Sources) {
	l := &imageLoader{
		resolver: r, KafkaImage: *s.KafkaImage, pending: map[string]string{}, variables: map[string]string{},
	}

	l.readFile(s.File)
	l.readVariables(s.Environ)
	l.readOverrides(s.Overrides)
	l.rejectUnreadProperties(s.File)
	l.rejectSecurityRequests(s.Environ)
	l.rejectBitnamiSecurity()
	l.rejectInitScripts()
	l.checkJVMSecurityOptions(s.Environ)

	l.translateAdvertisedHost()
	l.translateSecretFiles()
	l.translateJVMOptions()
	l.checkVariablesAgainstFile() // The preceding steps derive security settings from variables.
	l.translateZooKeeperMode()
	l.translateLogLevel()
	l.discardIneffective()
	l.limitMessageSize()

	r.applyProperties(l.pending, imageSource)
	for name, variable := range l.variables {
		switch {
		case r.sources[name] != imageSource:
			// Another source takes precedence.
		case strings.HasPrefix(variable, overrideFlag):
			r.sources[name] = "flag " + overrideFlag
		default:
			r.sources[name] = "variable " + variable
		}
	}

	l.setDefault("disk.free.min.percent", DevMinFreePercent)
	l.setDefault("disk.free.min.bytes", DevMinFreeBytes)
	l.resolveDataDir()
	l.checkRoles()
	l.completeListeners()
	l.checkBitnamiClientAuth(s.Environ)
	l.assignEndpoints()
}

// readFile reads file if it is a properties file, or else the mounted server.properties, if any.
func (l *imageLoader) readFile(file string) {
	mounted, data, err := l.readMountedProperties()
	switch {
	case isProperties(file):
		l.file = file
		l.fileValues, err = javaprops.ReadFile(file)
	case errors.Is(err, fs.ErrNotExist):
		return
	case err == nil:
		l.file = "/" + mounted
		if l.fileValues, err = javaprops.Parse(data); err != nil {
			err = fmt.Errorf("%s: %w", l.file, err)
		}
	}
	if err != nil {
		l.addErrorf("config file: %w", err)
		return
	}

	l.fileExcludesVariables = isProperties(file) || mounted == bitnamiProperties
	maps.Copy(l.pending, l.fileValues)
}

// readMountedProperties returns the path and contents of the first of propertiesFiles that exists.
func (l *imageLoader) readMountedProperties() (string, []byte, error) {
	for _, file := range propertiesFiles {
		if data, err := fs.ReadFile(l.Root, file); !errors.Is(err, fs.ErrNotExist) {
			return file, data, err
		}
	}
	return "", nil, fs.ErrNotExist
}

var variableSeparators = strings.NewReplacer("___", "-", "__", "_", "_", ".")

// settingOfVariable returns the setting that an environment entry or variable names by the rules of
// Kafka's images. It returns "" if the variable lacks the prefix.
func settingOfVariable(entry, prefix string) string {
	variable, _, _ := strings.Cut(entry, "=")
	name, ok := strings.CutPrefix(variable, prefix)
	if !ok {
		return ""
	}
	return variableSeparators.Replace(strings.ToLower(name))
}

// needsTranslation reports whether entry is a TROUPE_* variable for one of translatedSettings.
func needsTranslation(entry string) bool {
	return slices.Contains(translatedSettings, settingOfVariable(entry, "TROUPE_"))
}

// readVariables reads the variables in ascending order of precedence. As in Bitnami's image,
// KAFKA_X overrides KAFKA_CFG_X.
func (l *imageLoader) readVariables(environ []string) {
	environ = slices.Sorted(slices.Values(environ)) // TROUPE_* follows and overrides KAFKA_*.

	for _, entry := range environ {
		variable, value, _ := strings.Cut(entry, "=")
		if name := settingOfVariable(variable, bitnamiPrefix); name != "" {
			l.setVariable(name, variable, l.unescape(variable, value))
		}
	}

	for _, entry := range environ {
		variable, value, _ := strings.Cut(entry, "=")
		name := settingOfVariable(variable, "KAFKA_")
		switch {
		case variable == "CLUSTER_ID":
			l.hasClusterID = value != ""
			l.harmless = append(l.harmless, variable)
		case needsTranslation(variable):
			l.setVariable(settingOfVariable(variable, "TROUPE_"), variable, value)
		case name != "" && !strings.HasPrefix(variable, bitnamiPrefix):
			l.setVariable(name, variable, l.unescape(variable, value))
		}
	}
}

// setVariable sets a pending setting, and reports an earlier variable with a different value.
func (l *imageLoader) setVariable(name, variable, value string) {
	earlier := l.variables[name]
	switch {
	case earlier == "" || isSameValue(name, l.pending[name], value):
		// No variable conflicts with this one.
	case affectsSecurity(name) && isKafkaVariable(variable):
		// The replaced image could have used either value, and one of them could be less secure.
		l.addErrorf("%s and %s have different values: remove one of them", earlier, variable)
	default:
		l.warnf("variable %s overrides %s", variable, earlier)
	}

	l.pending[name] = value
	l.variables[name] = variable
}

const overrideFlag = "--override"

// readOverrides reads the overrides of kafka-server-start. Kafka always applies them, so they may
// also replace security settings.
func (l *imageLoader) readOverrides(overrides []string) {
	for name, value := range l.splitPairs(overrideFlag, overrides) {
		earlier := l.variables[name]
		if needsTranslation(earlier) {
			l.warnf("variable %s overrides %s %s", earlier, overrideFlag, name)
			continue
		}

		if isKafkaVariable(earlier) && !isSameValue(name, l.pending[name], value) {
			l.warnf("%s %s replaces variable %s", overrideFlag, name, earlier)
		}
		l.pending[name] = value
		l.variables[name] = overrideFlag + " " + name
	}
}

// unescape resolves escape sequences and line continuations, because Kafka's images copy each value
// to a properties file.
func (l *imageLoader) unescape(variable, value string) string {
	if !strings.Contains(value, `\`) {
		return value
	}

	values, err := javaprops.Parse([]byte("value=" + value + "\n"))
	if err != nil || len(values) != 1 {
		l.addErrorf("variable %s is not a valid properties value: double each literal backslash, and end each "+
			"continued line with a backslash", variable)
		return value
	}
	return values["value"]
}

// label returns a setting's name as the operator wrote it.
func (l *imageLoader) label(name string) string { return cmp.Or(l.variables[name], name) }

// replace replaces the pending setting from with the setting to.
func (l *imageLoader) replace(from, to, value string) {
	if old, set := l.pending[to]; set && old != value {
		l.warnf("%s overrides %s", l.label(from), l.label(to))
	}
	delete(l.pending, from)
	l.pending[to] = value
	l.variables[to] = l.label(from)
}

// setDefault changes the value of a setting unless a source has set it.
func (l *imageLoader) setDefault(name, value string) {
	if l.sources[name] == "" {
		l.values[name] = value
	}
}

// bitnamiSecurity matches the names from which Bitnami's scripts generate credentials and TLS
// settings. Each also exists with the suffix _FILE.
var bitnamiSecurity = regexp.MustCompile(
	`^(tls\..+|(client|broker|inter\.broker|controller|certificate)\.(user|password)s?(\.file)?)$`)

// rejectBitnamiSecurity rejects Bitnami's security variables, because ignoring them could leave a
// listener less protected than the file describes.
func (l *imageLoader) rejectBitnamiSecurity() {
	var rejected []string
	for _, name := range sortedKeys(l.pending) {
		if bitnamiSecurity.MatchString(name) && l.pending[name] != "" && !l.isKnown(name) {
			rejected = append(rejected, l.label(name))
		}
	}

	if len(rejected) > 0 {
		l.addErrorf("the security variables of Bitnami's image are not supported: replace %s with Kafka's own "+
			"settings, such as KAFKA_SSL_KEYSTORE_LOCATION and the listener's JAAS configuration; see %ssecurity.md",
			strings.Join(rejected, ", "), guidesURL)
	}
}

// zooKeeperAuthorizers are the predecessors of configdef.StandardAuthorizer. They use the same ACLs.
var zooKeeperAuthorizers = []string{
	"kafka.security.authorizer.AclAuthorizer", "kafka.security.auth.SimpleAclAuthorizer",
}

// translateZooKeeperMode translates the settings of a broker that used ZooKeeper. checkStandalone
// decides whether the node can run without it.
func (l *imageLoader) translateZooKeeperMode() {
	l.hasZooKeeper = strings.TrimSpace(l.pending["zookeeper.connect"]) != ""

	const authorizer = "authorizer.class.name"
	if slices.Contains(zooKeeperAuthorizers, strings.TrimSpace(l.pending[authorizer])) {
		l.pending[authorizer] = configdef.StandardAuthorizer
	}

	// Kafka's default of -1 requests a generated ID.
	if strings.TrimSpace(l.pending["broker.id"]) == "-1" {
		l.harmless = append(l.harmless, l.label("broker.id"))
		delete(l.pending, "broker.id")
	}
}

// translateSecretFiles resolves the variables that name a store or a password file in secretsDir.
func (l *imageLoader) translateSecretFiles() {
	for _, store := range []string{"ssl.keystore.", "ssl.truststore."} {
		if file := l.pending[store+"filename"]; file != "" {
			l.replace(store+"filename", store+"location", path.Join("/", secretsDir, file))
		}
	}

	for _, store := range []string{"ssl.keystore.", "ssl.truststore.", "ssl.key."} {
		name := store + "credentials"
		if l.pending[name] == "" {
			continue
		}

		password, err := fs.ReadFile(l.Root, path.Join(secretsDir, l.pending[name]))
		if err == nil {
			password, err = textfile.Decode(name, password)
		}
		if err != nil { // The path is omitted, because the value can be a misplaced password.
			l.addErrorf("%s must name a password file in /%s: %w", l.label(name), secretsDir, errors.Unwrap(err))
		}
		l.replace(name, store+"password", strings.TrimSpace(string(password)))
	}
}

// translateJVMOptions uses the JAAS file in KAFKA_OPTS. The warning omits the other options,
// because they can contain passwords.
func (l *imageLoader) translateJVMOptions() {
	options := l.pending["opts"]
	if file := configprovider.JAASFile(options); file != "" {
		l.replace("opts", "sasl.jaas.file", file)
		if len(strings.Fields(options)) > 1 {
			l.warnf("KAFKA_OPTS: options other than java.security.auth.login.config have no effect")
		}
	}
}

// log4jLevels maps Log4j levels to log.level. It omits the levels that would hide warnings.
var log4jLevels = map[string]string{"TRACE": "debug", "DEBUG": "debug", "INFO": "info", "WARN": "warn"}

func (l *imageLoader) translateLogLevel() {
	const name = "log4j.root.loglevel"
	if level := log4jLevels[strings.ToUpper(l.pending[name])]; level != "" && l.sources["log.level"] == "" {
		l.set("log.level", level, l.label(name))
		delete(l.pending, name)
	}
}

// limitMessageSize lowers message.max.bytes to the supported maximum. Compose files often use a
// large value to disable the limit.
func (l *imageLoader) limitMessageSize() {
	const name = "message.max.bytes"
	if n, err := strconv.ParseInt(strings.TrimSpace(l.pending[name]), 10, 32); err == nil && n > batch.MaxBytes {
		l.warnf("%s exceeds Troupe's maximum batch size: using %d", l.label(name), batch.MaxBytes)
		l.pending[name] = strconv.Itoa(batch.MaxBytes)
	}
}

// clientSettings are in security namespaces, but Kafka's brokers also ignore them.
var clientSettings = []string{"security.protocol", "sasl.mechanism"}

// harmlessNames matches the names that configure ZooKeeper, the JVM, a vendor's add-ons or the
// formatting of storage. Other unknown names cause a warning, because they can be misspellings.
var harmlessNames = regexp.MustCompile(`^(` +
	`(zookeeper|jmx|log4j|tools\.log4j|confluent\.(balancer|license|metrics|support))\..+|` +
	`(heap|jvm\.performance|gc\.log)\.opts|(kraft\.)?cluster\.id|enable\.kraft)$`)

// discardIneffective removes and reports the settings without an effect. It combines them in few
// warnings, because the log is rate limited.
func (l *imageLoader) discardIneffective() {
	var unused, unknown, overridden []string
	effective := maps.Clone(l.pending)
	for _, name := range sortedKeys(l.pending) {
		// Troupe's own settings need its prefix, because Kafka ignores variables such as KAFKA_LOG_LEVEL.
		isKnownInFile := l.variables[name] == "" && l.isKnown(name)
		known := l.catalog.isKnown(name) || configprovider.IsSetting(name) || isKnownInFile
		switch {
		case l.isOverridden(name):
			overridden = append(overridden, l.label(name))
		case slices.Contains(translatedSettings, name):
			continue
		case l.isUnused(name) && configdef.IsSecurityName(name):
			unused = append(unused, l.label(name))
		case l.isUnused(name), !known && harmlessNames.MatchString(name):
			l.harmless = append(l.harmless, l.label(name))
		case known:
			continue
		case resemblesSecuritySetting(name) && !serviceVariable.MatchString(l.variables[name]):
			l.rejectSecuritySetting(name, cmp.Or(l.variables[name], imageSource))
			if strings.Contains(l.variables[name], "_LISTENER_NAME_") {
				l.addErrorf("in a variable name, write an underscore as __ and a hyphen as ___, as in " +
					"KAFKA_LISTENER_NAME_SASL__SSL_SCRAM___SHA___256_SASL_JAAS_CONFIG")
			}
		case l.variables[name] == "" && resemblesRetentionSetting(name): // in a mounted file
			l.rejectRetentionSetting(name, imageSource)
		default:
			unknown = append(unknown, l.label(name))
		}
		delete(effective, name)
	}

	l.pending = effective

	l.warnList("these security settings have no effect in Troupe", unused)
	l.warnList("these names are not broker settings and have no effect", unknown)
	l.warnList("other settings override these settings", overridden)
}

// isOverridden reports whether another source or setting takes precedence over a pending setting.
func (l *imageLoader) isOverridden(name string) bool {
	dataDirInFile := l.pending["data.dir"] != "" && l.variables["data.dir"] == ""
	hasDataDir := l.sources["data.dir"] != "" || dataDirInFile
	switch name {
	case "log.dirs":
		return hasDataDir
	case "log.dir":
		return hasDataDir || l.pending["log.dirs"] != ""
	case "controller.quorum.bootstrap.servers":
		return l.pending["controller.quorum.voters"] != ""
	}
	return l.sources[name] != ""
}

// isUnused reports whether a pending Kafka setting is safe to ignore.
func (l *imageLoader) isUnused(name string) bool {
	forController := slices.ContainsFunc(splitList(l.pending["controller.listener.names"]), func(listener string) bool {
		return strings.HasPrefix(name, configdef.ListenerPrefix(listener))
	})
	isIgnored := l.catalog.Unused != nil && l.catalog.Unused(name)
	repeatsLogDirs := name == "metadata.log.dir" && l.pending[name] == l.pending["log.dirs"]
	return forController || slices.Contains(clientSettings, name) || isIgnored || repeatsLogDirs
}

func (r *resolver) warnList(text string, names []string) {
	if len(names) > 0 {
		r.warnf("%s: %s", text, strings.Join(names, ", "))
	}
}

// warnKafkaVariables reports the KAFKA_* broker settings of a node that does not read them.
func (r *resolver) warnKafkaVariables(environ []string) {
	var ignored []string
	for _, entry := range environ {
		if name := settingOfVariable(entry, "KAFKA_"); name != "" &&
			(r.catalog.isKnown(name) || slices.Contains(translatedSettings, name)) {
			variable, _, _ := strings.Cut(entry, "=")
			ignored = append(ignored, variable)
		}
	}

	r.warnList("ignoring Kafka's variables, which require the troupe-kafka image ("+kafkaImageGuide+")", ignored)
}
