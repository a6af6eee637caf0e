package config

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strconv"
	"strings"

	"github.com/magiconair/properties"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/configprovider"
	"github.com/troupe-mq/troupe/protocol/batch"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// KafkaImage describes a container that is configured like apache/kafka or confluentinc/cp-kafka.
type KafkaImage struct {
	Root     fs.FS  // the container's root directory
	Hostname string // advertised for listeners without a host
}

const (
	guidesURL       = "https://github.com/troupe-mq/troupe/blob/main/docs/guides/"
	kafkaImageGuide = guidesURL + "kafka-image.md"

	// imageSource is the source of settings that are derived from other settings.
	imageSource = "Kafka configuration"

	// These paths are relative to KafkaImage.Root.
	mountedProperties = "mnt/shared/config/server.properties"
	secretsDir        = "etc/kafka/secrets"
)

// imageLoader builds the server.properties that Kafka's images would generate, and imports it. Each
// variable takes effect, or is named in a warning or an error (ADR 25).
type imageLoader struct {
	*resolver
	KafkaImage
	pending   map[string]string // values to import, by setting name
	variables map[string]string // variable that set a value, by setting name; absent for a file

	hasClusterID bool // whether CLUSTER_ID is set
}

// loadKafkaImage merges the Kafka configuration of a container, which has the lowest precedence.
func (r *resolver) loadKafkaImage(s Sources) {
	l := &imageLoader{
		resolver: r, KafkaImage: *s.KafkaImage, pending: map[string]string{}, variables: map[string]string{},
	}
	l.readFile(s.File)
	l.readVariables(s.Environ)
	l.rejectOtherDeployments()
	l.translateSecretFiles()
	l.translateJVMOptions()
	l.translateLogLevel()
	l.discardIneffective()
	l.limitMessageSize()
	r.applyProperties(l.pending, imageSource)
	for name, variable := range l.variables {
		if r.sources[name] == imageSource {
			r.sources[name] = "variable " + variable
		}
	}
	l.resolveDataDir()
	l.checkRoles()
	l.completeListeners()
	l.assignEndpoints()
}

// readFile reads file if it is a properties file, or else the mounted server.properties, if any.
func (l *imageLoader) readFile(file string) {
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	var p *properties.Properties
	data, err := fs.ReadFile(l.Root, mountedProperties)
	switch {
	case isProperties(file):
		p, err = loader.LoadFile(file)
	case errors.Is(err, fs.ErrNotExist):
		return
	case err == nil:
		p, err = loader.LoadBytes(data)
	}
	if err != nil {
		l.addErrorf("config file: %w", err)
		return
	}
	maps.Copy(l.pending, p.Map())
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

func (l *imageLoader) readVariables(environ []string) {
	for _, entry := range slices.Sorted(slices.Values(environ)) { // TROUPE_* follows and overrides KAFKA_*.
		variable, value, _ := strings.Cut(entry, "=")
		name := settingOfVariable(variable, "KAFKA_")
		switch {
		case variable == "CLUSTER_ID":
			l.hasClusterID = value != ""
			l.warnf("CLUSTER_ID has no effect: each Troupe cluster generates a unique ID")
		case needsTranslation(variable):
			name = settingOfVariable(variable, "TROUPE_")
			if l.variables[name] != "" {
				l.warnf("variable %s overrides %s", variable, l.variables[name])
			}
			l.pending[name], l.variables[name] = value, variable
		case name != "":
			l.pending[name], l.variables[name] = l.unescape(variable, value), variable
		}
	}
}

// unescape resolves escape sequences and line continuations, because Kafka's images copy each value
// to a properties file.
func (l *imageLoader) unescape(variable, value string) string {
	if !strings.Contains(value, `\`) {
		return value
	}
	loader := properties.Loader{Encoding: properties.UTF8, DisableExpansion: true}
	p, err := loader.LoadBytes([]byte("value=" + value + "\n"))
	if err != nil || p.Len() != 1 { // The error is omitted, because it can quote a password.
		l.addErrorf("variable %s is not a valid properties value: double each literal backslash, and end each "+
			"continued line with a backslash", variable)
		return value
	}
	return p.Map()["value"]
}

// label returns a setting's name as the operator wrote it.
func (l *imageLoader) label(name string) string { return cmp.Or(l.variables[name], name) }

// replace replaces the pending setting from with the setting to.
func (l *imageLoader) replace(from, to, value string) {
	if old, set := l.pending[to]; set && old != value {
		l.warnf("%s overrides %s", l.label(from), l.label(to))
	}
	delete(l.pending, from)
	l.pending[to], l.variables[to] = value, l.label(from)
}

// setDefault changes the value of a setting unless a source has set it.
func (l *imageLoader) setDefault(name, value string) {
	if l.sources[name] == "" {
		l.values[name] = value
	}
}

// rejectOtherDeployments rejects ZooKeeper settings and configurations for Bitnami's image.
func (l *imageLoader) rejectOtherDeployments() {
	var zooKeeper []string
	for _, name := range sortedKeys(l.pending) {
		if strings.HasPrefix(name, "zookeeper.") && strings.TrimSpace(l.pending[name]) != "" {
			zooKeeper = append(zooKeeper, l.label(name))
		}
	}
	if len(zooKeeper) > 0 {
		l.addErrorf("remove %s and the ZooKeeper container: Troupe does not use ZooKeeper. If you run several "+
			"brokers, also %s", strings.Join(zooKeeper, ", "), listVotersRemedy)
	}
	if l.pending["cfg.listeners"]+l.pending["cfg.advertised.listeners"] != "" &&
		l.pending["listeners"]+l.pending["advertised.listeners"] == "" {
		l.addErrorf("the KAFKA_CFG_* variables of Bitnami's image are not supported: rename them to KAFKA_*, and " +
			"set KAFKA_LOG_DIRS to a directory in the data volume")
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

// discardIneffective removes and reports the settings without an effect. It combines them in few
// warnings, because the log is rate limited.
func (l *imageLoader) discardIneffective() {
	var unused, unknown, overridden []string
	effective := maps.Clone(l.pending)
	for _, name := range sortedKeys(l.pending) {
		// Troupe's own settings need its prefix, because Kafka ignores variables such as KAFKA_LOG_LEVEL.
		known := l.catalog.isKnown(name) || configprovider.IsSetting(name) || l.variables[name] == "" && l.isKnown(name)
		switch {
		case l.isOverridden(name):
			overridden = append(overridden, l.label(name))
		case slices.Contains(translatedSettings, name):
			continue
		case l.isUnused(name):
			unused = append(unused, l.label(name))
		case known:
			continue
		case resemblesSecuritySetting(name) && !serviceVariable.MatchString(l.variables[name]):
			l.rejectSecuritySetting(name, cmp.Or(l.variables[name], imageSource))
			if strings.HasPrefix(l.variables[name], "KAFKA_LISTENER_NAME_") {
				l.addErrorf("in a variable name, write an underscore as __ and a hyphen as ___, as in " +
					"KAFKA_LISTENER_NAME_SASL__SSL_SCRAM___SHA___256_SASL_JAAS_CONFIG")
			}
		default:
			unknown = append(unknown, l.label(name))
		}
		delete(effective, name)
	}
	l.pending = effective
	l.warnList("these Kafka settings have no effect in Troupe", unused)
	l.warnList("these names are not broker settings and have no effect", unknown)
	l.warnList("other settings override these settings", overridden)
}

// isOverridden reports whether another source or setting takes precedence over a pending setting.
func (l *imageLoader) isOverridden(name string) bool {
	hasDataDir := l.sources["data.dir"] != "" || l.pending["data.dir"] != "" && l.variables["data.dir"] == ""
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
	return forController || slices.Contains(clientSettings, name) ||
		l.catalog.Unused != nil && l.catalog.Unused(name) ||
		name == "metadata.log.dir" && l.pending[name] == l.pending["log.dirs"]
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
