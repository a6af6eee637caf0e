package files

import (
	"fmt"
	"os"
	"path/filepath"
)

// Advisor applies madvise to the files that Badger writes through memory maps. With large folios,
// writing one byte dirties and syncs a whole folio; random-access advice on a new file keeps folios
// page-sized. Full files revert to the default advice, so that cold scans get readahead. See ADR 7.
// An Advisor is owned by the store's writer.
type Advisor struct {
	dir     string
	enabled bool
	newest  [2]int    // numbers of the newest files of each kind
	current [2]string // their paths
}

// File types that Badger writes through memory maps.
const (
	memTable = iota
	valueLog
)

var nameFormats = [2]string{memTable: "%05d.mem", valueLog: "%06d.vlog"}

// NewAdvisor returns an Advisor for dir and advises the active files. It is a no-op unless enabled.
func NewAdvisor(dir string, enabled bool) *Advisor {
	a := &Advisor{dir: dir, enabled: enabled && canAdvise}
	if !a.enabled {
		return a
	}

	for kind, pattern := range [2]string{memTable: "*.mem", valueLog: "*.vlog"} {
		a.current[kind] = Newest(dir, pattern)
		if a.current[kind] != "" {
			a.newest[kind] = int(Number(a.current[kind]))
			setRandomAccess(a.current[kind], true)
		}
	}
	return a
}

// Refresh advises the files created since the last call and reports whether the value log has
// rotated. It normally costs two system calls.
func (a *Advisor) Refresh() (rotated bool) {
	for kind := 0; a.enabled && kind < len(nameFormats); kind++ {
		for {
			next := filepath.Join(a.dir, fmt.Sprintf(nameFormats[kind], a.newest[kind]+1))
			if _, err := os.Lstat(next); err != nil {
				break
			}

			setRandomAccess(a.current[kind], false)
			a.newest[kind]++
			a.current[kind] = next
			setRandomAccess(next, true)
			rotated = rotated || kind == valueLog
		}
	}
	return rotated
}

// ActiveFiles returns the paths of the files that Badger writes, as of the last Refresh. They are
// empty if the Advisor is disabled.
func (a *Advisor) ActiveFiles() (memTableLog, valueLogFile string) {
	return a.current[memTable], a.current[valueLog]
}
