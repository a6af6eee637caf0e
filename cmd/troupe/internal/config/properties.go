package config

import (
	"cmp"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/troupe-mq/troupe/cmd/troupe/internal/javaprops"
)

// isProperties reports whether path has the extension of a Kafka server.properties file.
func isProperties(path string) bool { return strings.HasSuffix(path, ".properties") }

// loadProperties loads a Kafka server.properties file, translating settings that have a different
// name in Troupe. Unknown settings only cause a warning, so that Troupe can start with an existing
// Kafka configuration. Unknown security and retention settings are errors.
func (r *resolver) loadProperties(path string) {
	values, err := javaprops.ReadFile(path)
	if err != nil {
		r.addErrorf("config file: %w", err)
		return
	}
	r.applyProperties(values, path)
	r.warnVotersArePeers(path)
}

func (r *resolver) applyProperties(values map[string]string, path string) {
	r.expandTranslated(values, path)
	r.properties = maps.Clone(values)
	r.translateKafkaSettings(values, path)

	var unused []string
	for _, name := range sortedKeys(values) {
		if r.isKnown(name) {
			r.setFromFile(name, values[name], path)
		} else if resemblesSecuritySetting(name) {
			r.rejectSecuritySetting(name, path)
		} else if resemblesRetentionSetting(name) {
			r.rejectRetentionSetting(name, path)
		} else {
			unused = append(unused, name)
		}
	}
	if len(unused) > 0 {
		r.warnf("%s: ignoring unsupported settings: %s", path, strings.Join(unused, ", "))
	}
}

// translateKafkaSettings replaces Kafka settings in values with their Troupe equivalents.
func (r *resolver) translateKafkaSettings(values map[string]string, path string) {
	take := func(name string) string {
		v := strings.TrimSpace(values[name])
		delete(values, name)
		return v
	}

	dirs := take("log.dirs")
	dir := take("log.dir")
	if dirs == "" {
		dirs = dir
	}
	if all := splitList(dirs); len(all) > 1 {
		values["log.dirs"] = dirs // for checkLogDirs
	} else if len(all) == 1 && values["data.dir"] == "" {
		values["data.dir"] = all[0]
	}

	controllers := toUpperAll(splitList(take("controller.listener.names")))
	for _, name := range []string{"listeners", "advertised.listeners"} {
		if v, ok := values[name]; ok {
			values[name] = strings.Join(withoutListeners(splitList(v), controllers), ",")
		}
	}

	voters := take("controller.quorum.voters")
	servers := take("controller.quorum.bootstrap.servers")
	roles := take("process.roles")
	r.translateQuorumVoters(values, voters, path)
	if roles != "" && !slices.Contains(splitList(roles), "broker") {
		values["process.roles"] = roles // Validation rejects it.
	}

	// Every Troupe node is both broker and controller. A broker-only role or multiple controllers
	// therefore imply a multi-node cluster.
	brokerOnly := roles != "" && !slices.Contains(splitList(roles), "controller")
	if brokerOnly || len(splitList(servers)) > 1 {
		r.controllers = cmp.Or(servers, voters, "unspecified")
	}
}

// checkLogDirs rejects a log.dirs value that was not translated, unless data.dir overrides it. The
// node would otherwise use fewer or different disks than the operator intended.
func (r *resolver) checkLogDirs() {
	switch source := r.sources["log.dirs"]; {
	case source == "":
		// The setting is absent, or translateKafkaSettings has removed it.
	case r.sources["data.dir"] != "":
		r.warnf("%s: log.dirs has no effect: data.dir is the only data directory", source)
	default:
		r.addErrorf("%s: log.dirs: a node has one data directory: set data.dir instead, and combine several "+
			"disks with RAID or LVM", source)
	}
}

// checkKafkaData rejects a new node's data directory if Kafka has used it. The node would otherwise
// start without the topics that the operator expects.
func (r *resolver) checkKafkaData(dir string) {
	if dir != "" && !r.catalog.isMember(dir) {
		r.rejectKafkaFiles(os.DirFS(dir), dir)
	}
}

// rejectKafkaFiles adds an error if files, the contents of dir, include Kafka's data.
func (r *resolver) rejectKafkaFiles(files fs.FS, dir string) {
	for _, name := range []string{"meta.properties", "__cluster_metadata-0", "recovery-point-offset-checkpoint"} {
		if _, err := fs.Lstat(files, name); err == nil {
			r.addErrorf("%s contains Kafka's data (%s), which Troupe cannot read and has not modified: use an "+
				"empty volume or directory. To copy the topics, see %smigration.md", dir, name, guidesURL)
			return
		}
	}
}

// translateQuorumVoters uses the KRaft voters as the initial members. Both settings have the format
// id@host:port, and the controller port becomes the control port.
func (r *resolver) translateQuorumVoters(values map[string]string, voters, path string) {
	if all := splitList(voters); len(all) > 1 && values["peers"] == "" && values["join"] == "" {
		values["peers"] = voters
		r.votersArePeers = true
	}
}

// warnVotersArePeers reports that the voters in the file at path have become the initial members.
// Containers omit the warning, because their voters are the usual way to list the members.
func (r *resolver) warnVotersArePeers(path string) {
	if r.votersArePeers {
		r.warnf("%s: using controller.quorum.voters as peers (the initial cluster members and their control "+
			"addresses)", path)
	}
}

// checkPeersConfigured prevents a node from bootstrapping a single-node cluster when its
// server.properties describes a multi-node cluster without identifying the initial members.
// Existing members are exempt because they do not bootstrap.
func (r *resolver) checkPeersConfigured(c *Config) {
	if r.controllers != "" && c.isSingleNode() && !r.catalog.isMember(c.DataDir) {
		r.addErrorf("the configuration describes a multi-node cluster (controllers: %s) but not its "+
			"initial members: set peers=1@host:port,2@host:port,… to bootstrap a cluster, or "+
			"join=host:port to join an existing cluster", r.controllers)
	}
}

// withoutListeners removes the named listeners from all. It is used for controller listeners,
// because Troupe has no dedicated controllers.
func withoutListeners(all, names []string) []string {
	return slices.DeleteFunc(all, func(item string) bool {
		name, _, _ := strings.Cut(item, "://")
		return slices.Contains(names, strings.ToUpper(name))
	})
}

func toUpperAll(all []string) []string {
	for i := range all {
		all[i] = strings.ToUpper(all[i])
	}
	return all
}

func (r *resolver) warnf(format string, a ...any) {
	r.warnings = append(r.warnings, fmt.Sprintf(format, a...))
}
