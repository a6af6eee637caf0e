package config

import (
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"
)

// imageVolume is the default data directory of cp-kafka. Like Kafka's images, the image declares it
// as a volume, so the runtime mounts an anonymous volume on it unless the operator provides one.
const imageVolume = "/var/lib/kafka/data"

// defaultDataDirs contains the default data directories of cp-kafka, apache/kafka and bitnami/kafka.
var defaultDataDirs = []string{imageVolume, "/tmp/kafka-logs", "/tmp/kraft-combined-logs", "/bitnami/kafka/data"}

// wurstmeisterVolume is the volume of wurstmeister/kafka. It is not a default, because that image
// runs as root, so the node often cannot write to a directory that was mounted for it.
const wurstmeisterVolume = "/kafka"

// bitnamiInstallData is in the installation directory of bitnami/kafka. Compose files mount volumes
// on it, although that image stores its data in /bitnami/kafka/data.
const bitnamiInstallData = "/opt/bitnami/kafka/data"

// anonymousSource matches the source of an anonymous volume in Docker, Podman and containerd.
var anonymousSource = regexp.MustCompile(`(/volumes/[0-9a-f]{64}|/[0-9a-f]{64}/_data)$`)

// mount is a file system in the container. The zero value is the container's root.
type mount struct {
	dir      string
	implicit bool // the anonymous volume on imageVolume
	tmpfs    bool
}

func (m mount) contains(dir string) bool { return strings.HasPrefix(path.Clean(dir)+"/", m.dir+"/") }

// isVolume reports whether the operator mounted m to persist files.
func (m mount) isVolume() bool { return m.dir != "" && !m.implicit && !m.tmpfs }

func (l *imageLoader) readMounts() (mounts []mount) {
	text, _ := fs.ReadFile(l.Root, "proc/self/mountinfo") // It exists in every Linux container.
	for line := range strings.Lines(string(text)) {
		const source, target = 3, 4 // See proc_pid_mountinfo(5).
		if fields := strings.Fields(line); len(fields) > target && fields[target] != "/" {
			mounts = append(mounts, mount{
				dir:      strings.ReplaceAll(fields[target], `\040`, " "),
				implicit: fields[target] == imageVolume && anonymousSource.MatchString(fields[source]),
				tmpfs:    strings.Contains(line, " - tmpfs "),
			})
		}
	}
	return mounts
}

// mountOf returns the mount that stores dir.
func mountOf(mounts []mount, dir string) (innermost mount) {
	for _, m := range mounts {
		if m.contains(dir) && len(m.dir) >= len(innermost.dir) {
			innermost = m
		}
	}
	return innermost
}

// resolveDataDir sets the default of data.dir, and reports the volumes that the node does not use.
func (l *imageLoader) resolveDataDir() {
	mounts := l.readMounts()
	l.setDefault("data.dir", l.defaultDataDir(mounts))
	dir := l.values["data.dir"]
	l.checkVolumes(mounts, dir)

	if l.sources["data.dir"] != "" || l.catalog.isMember(dir) {
		return
	}
	for _, other := range defaultDataDirs { // The replaced image can have used any of them.
		if files, err := fs.Sub(l.Root, other[1:]); err == nil && other != dir { // Load checks dir.
			l.rejectKafkaFiles(files, other)
		}
	}
}

// defaultDataDir selects one of defaultDataDirs. It prefers existing data, then a mount on the
// directory, then a volume on a parent directory.
func (l *imageLoader) defaultDataDir(mounts []mount) string {
	var mounted, inVolume []string
	for _, dir := range defaultDataDirs {
		if m := mountOf(mounts, dir); m.dir == dir && !m.implicit {
			mounted = append(mounted, dir)
		} else if m.isVolume() {
			inVolume = append(inVolume, dir)
		}
	}

	candidates := slices.Concat(mounted, inVolume, []string{imageVolume})
	if i := slices.IndexFunc(candidates, l.catalog.isMember); i >= 0 {
		return candidates[i]
	}
	return candidates[0]
}

// checkVolumes reports each volume that seems intended for the data, but does not store dir.
func (l *imageLoader) checkVolumes(mounts []mount, dir string) {
	used := mountOf(mounts, dir)

	// Without a setting, a volume above imageVolume is intended for the data even if dir is in /tmp.
	isUnmountedDefault := l.sources["data.dir"] == "" && used.dir != dir
	hidden := used.implicit || (isUnmountedDefault && mountOf(mounts, imageVolume).implicit)

	for _, m := range mounts {
		switch {
		case m == used || !m.isVolume():
			// Only unused volumes are reported.
		case hidden && m.contains(imageVolume) && !l.catalog.isMember(dir):
			l.addErrorf("the volume on %s would store no data, because the image's anonymous volume hides %[2]s: "+
				"mount the volume on %[2]s, or set KAFKA_LOG_DIRS to another directory in it", m.dir, imageVolume)
		case slices.ContainsFunc(defaultDataDirs, m.contains), m.dir == wurstmeisterVolume, m.dir == bitnamiInstallData:
			l.warnf("the volume on %s stores no data, because the data directory %s is outside it", m.dir, dir)
		}
	}
}
