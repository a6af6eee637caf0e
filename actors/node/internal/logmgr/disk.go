package logmgr

import (
	"path/filepath"

	"github.com/troupe-mq/troupe/actors/kafka/clusterinfo"
)

// DiskUsage returns the path of the data directory and its total and free bytes, which are -1 if
// unknown.
func (u *Manager) DiskUsage() clusterinfo.DiskUsage {
	usage := u.Store.Usage()
	d := clusterinfo.DiskUsage{Dir: u.Dir, Total: -1, Free: -1}
	if dir, err := filepath.Abs(u.Dir); err == nil {
		d.Dir = dir
	}
	if usage.Free > 0 {
		d.Total, d.Free = usage.Disk+usage.Free, usage.Free
	}
	return d
}
