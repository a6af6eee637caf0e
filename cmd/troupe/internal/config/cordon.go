package config

import "github.com/troupe-mq/troupe/actors/broker/startup"

// checkCordonedDirs rejects entries of cordoned.log.dirs other than * and the data directory.
func (r *resolver) checkCordonedDirs() {
	const name = "cordoned.log.dirs"
	for _, dir := range splitList(r.values[name]) {
		if err := startup.CheckCordonedDir(dir, r.values["data.dir"]); err != nil && !r.unresolved[name] {
			r.addErrorf("%w", err)
		}
	}
}
