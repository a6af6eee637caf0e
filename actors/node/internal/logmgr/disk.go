package logmgr

import (
	"path/filepath"

	"github.com/troupe-mq/troupe/actors/component/clusterinfo"
)

// DiskUsage returns the path of the data directory and its total and free bytes, which are -1 if
// unknown.
func (s *SpaceMonitor) DiskUsage() clusterinfo.DiskUsage {
	usage := s.options.Store.Usage()
	d := clusterinfo.DiskUsage{Dir: s.options.Dir, Total: -1, Free: -1, Low: !s.HasSpace()}
	if dir, err := filepath.Abs(s.options.Dir); err == nil {
		d.Dir = dir
	}
	if usage.Free > 0 {
		d.Total = usage.Disk + usage.Free
		d.Free = usage.Free
	}
	return d
}
