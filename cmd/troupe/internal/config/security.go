package config

import (
	"regexp"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/actors/broker/startup"
	"github.com/troupe-mq/troupe/actors/security/authz"
	"github.com/troupe-mq/troupe/actors/security/rulecheck"
	"github.com/troupe-mq/troupe/protocol/configdef"
)

// serviceVariable matches the variables that Kubernetes injects for a Service such as troupe-admin.
var serviceVariable = regexp.MustCompile(`_(SERVICE_HOST|PORT)(_|$)`)

// resemblesSecuritySetting reports whether an unknown name is in a security namespace or is a misspelling of a
// security setting. Ignoring such a name could leave the node unprotected.
func resemblesSecuritySetting(name string) bool {
	name = strings.ToLower(name)
	near := func(known string) bool { return configdef.IsSecurityName(known) && isNear(name, known) }

	return configdef.IsSecurityName(name) ||
		slices.ContainsFunc(Settings, func(s Setting) bool { return near(s.Name) }) ||
		slices.ContainsFunc(configdef.BrokerSettings, func(s configdef.Setting) bool { return near(s.Name) })
}

func (r *resolver) rejectSecuritySetting(name, source string) {
	r.addErrorf("%s: unsupported security or listener setting %q: correct or remove it; see "+
		"docs/reference/kafka-settings.md", source, name)
}

// checkAdminToken rejects a token that is set but empty. The usual cause is a missing secret, and the node would
// serve HTTP without authentication. A literal empty value in file is allowed, because --check-config prints it.
func (r *resolver) checkAdminToken(file string) {
	const name = "admin.token"
	literal := r.sources[name] == file && r.templates[name] == ""
	if r.sources[name] != "" && !literal && r.values[name] == "" && !r.unresolved[name] {
		r.addErrorf("%s: %s is empty: provide a token or remove the setting", r.sources[name], name)
	}
}

// checkListenerPrefixes rejects settings for a listener name that the configuration does not declare.
func (r *resolver) checkListenerPrefixes() {
	const protocolMap = "listener.security.protocol.map"
	if r.unresolved["listeners"] || r.unresolved[protocolMap] {
		return
	}

	listeners := splitList(r.values["listeners"])
	for _, name := range sortedKeys(r.sources) {
		if err := startup.CheckListenerPrefix(name, listeners, r.values[protocolMap]); err != nil {
			r.addErrorf("%s: %w", r.sources[name], err)
		}
	}
}

// warnUnmatchableSuperUsers reports the entries of super.users that no client can have. An error
// would stop a node whose other entries work.
func (r *resolver) warnUnmatchableSuperUsers() {
	const name = configdef.SuperUsers
	if r.unresolved[name] {
		return
	}

	principals, _ := authz.ParseSuperUsers(r.values[name]) // The setting's validation reports an error.
	for _, p := range principals {
		if err := rulecheck.SuperUser(p.String()); err != nil {
			r.warnf("%s: %s: %v", r.sources[name], name, err)
		}
	}
}
