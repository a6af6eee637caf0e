package files

import (
	"github.com/dgraph-io/badger/v4"
	"github.com/dgraph-io/ristretto/v2/z"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// Advisor applies madvise to the files that Badger writes through memory maps. With large folios,
// writing one byte dirties and syncs a whole folio; random-access advice on a new file keeps folios
// page-sized. See ADR 7. An Advisor is owned by the store's writer, which must not use it while a
// write is in progress.
type Advisor struct {
	db      *badger.DB
	enabled bool

	memTable, valueLog *z.MmapFile // as of the last Refresh; nil unless enabled
}

// NewAdvisor returns an Advisor for db and advises the active files. It is a no-op unless enabled.
func NewAdvisor(db *badger.DB, enabled bool) *Advisor {
	a := &Advisor{db: db, enabled: enabled && canAdvise}
	a.Refresh()
	return a
}

// Refresh advises the files that Badger has started since the last call. It must follow every
// successful commit. Errors are ignored, because no write depends on the advice.
func (a *Advisor) Refresh() {
	if !a.enabled {
		return
	}

	const readahead = false
	memTable, valueLog := compat.ActiveMappings(a.db)
	if memTable != a.memTable {
		_ = z.Madvise(memTable.Data, readahead)
	}
	if valueLog != a.valueLog {
		_ = z.Madvise(valueLog.Data, readahead)
	}
	a.memTable, a.valueLog = memTable, valueLog
}

// ActiveFiles returns the paths of the files that Badger writes. They are empty if the Advisor is
// disabled.
func (a *Advisor) ActiveFiles() (memTableLog, valueLogFile string) {
	if !a.enabled {
		return "", ""
	}
	return a.memTable.Fd.Name(), a.valueLog.Fd.Name()
}

// ReleaseActiveMapping removes the pages of the active value log file from the process's RSS.
func (a *Advisor) ReleaseActiveMapping() {
	if a.enabled {
		releasePages(a.valueLog.Data)
	}
}
