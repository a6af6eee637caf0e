package config

import "path/filepath"

// checkCordonedDirs rejects entries of cordoned.log.dirs other than * and the data directory.
func (r *resolver) checkCordonedDirs() {
	const name = "cordoned.log.dirs"
	for _, dir := range splitList(r.values[name]) {
		if !r.unresolved[name] && dir != "*" && filepath.Clean(dir) != filepath.Clean(r.values["data.dir"]) {
			r.addErrorf("%s: %s is not the data directory; use * to cordon the node", name, dir)
		}
	}
}
