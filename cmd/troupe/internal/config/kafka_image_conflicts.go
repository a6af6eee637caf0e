package config

import (
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/protocol/configdef"
)

// affectsSecurity reports whether a setting can change who may access the node. The listeners
// select the security protocols, and controller.listener.names hides some of them from clients.
func affectsSecurity(name string) bool {
	return configdef.IsSecurityName(name) || name == "listeners" || name == "controller.listener.names"
}

// isKafkaVariable reports whether origin, a value of imageLoader.variables, is a KAFKA_* variable.
// The other origins have the same precedence in every image.
func isKafkaVariable(origin string) bool { return strings.HasPrefix(origin, "KAFKA_") }

// unorderedLists are the security settings whose items can be listed in any order.
var unorderedLists = []string{"listeners", "listener.security.protocol.map", "sasl.enabled.mechanisms"}

// isSameValue reports whether a and b are two spellings of one value of the named setting.
func isSameValue(name, a, b string) bool {
	if slices.Contains(unorderedLists, name) {
		return slices.Equal(slices.Sorted(slices.Values(splitList(a))), slices.Sorted(slices.Values(splitList(b))))
	}

	a, b = configdef.Trim(a), configdef.Trim(b)
	isBoolean := !isSecret(name) && (strings.EqualFold(a, "true") || strings.EqualFold(a, "false"))
	if isBoolean {
		return strings.EqualFold(a, b)
	}
	return a == b
}

// checkVariablesAgainstFile rejects each KAFKA_* variable that contradicts a security setting in
// the properties file. Apache's image would use the variable, but Bitnami's image and
// kafka-server-start would use the file, so either value could have protected the replaced broker.
// If the file excludes variables, the defaults of its absent settings count as its values.
func (l *imageLoader) checkVariablesAgainstFile() {
	for _, name := range sortedKeys(l.pending) {
		variable := l.variables[name]
		if !isKafkaVariable(variable) {
			continue
		}

		_, isInFile := l.fileValues[name]
		isJVMOption := variable == "KAFKA_OPTS" // Every image passes it to the JVM.
		isIgnoredByKafka := l.fileExcludesVariables && !isInFile && !isJVMOption
		if setting := l.contradictedSetting(name); setting != "" {
			l.addErrorf("%s contradicts the security setting %s in %s: remove the variable, or move its value "+
				"to the file", variable, setting, l.file)
		} else if isIgnoredByKafka && affectsSecurity(name) {
			l.addErrorf("%s adds a security setting to %s, although Kafka would ignore the variable: remove it, "+
				"or move its value to the file", variable, l.file)
		}
	}
}

// contradictedSetting returns the security setting in the file that the variable for the named
// setting would change, or "" if it changes none.
func (l *imageLoader) contradictedSetting(name string) string {
	value := l.pending[name]

	// A listener's own setting replaces the file's setting for all listeners.
	setting := name
	if _, isInFile := l.fileValues[name]; !isInFile && strings.HasPrefix(name, "listener.name.") {
		_, setting, _ = strings.Cut(strings.TrimPrefix(name, "listener.name."), ".")
	}

	fileValue, isInFile := l.fileValues[setting]
	refersToVariable := strings.HasPrefix(fileValue, "${") && strings.HasSuffix(fileValue, ":"+l.variables[name]+"}")
	if !isInFile || refersToVariable {
		return ""
	}

	// Without listeners, the advertised names select the protocols. Their addresses may differ.
	definesListeners := name == "advertised.listeners" && l.pending["listeners"] == ""
	if definesListeners && !slices.Equal(listenerNames(value), listenerNames(fileValue)) {
		return setting
	}
	if affectsSecurity(setting) && !isSameValue(setting, value, fileValue) {
		return setting
	}
	return ""
}

// listenerNames returns the sorted names in a list of listeners.
func listenerNames(list string) (names []string) {
	for _, listener := range splitList(list) {
		name, _, _ := strings.Cut(listener, "://")
		names = append(names, strings.ToUpper(name))
	}
	slices.Sort(names)
	return names
}
