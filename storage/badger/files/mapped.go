package files

import (
	"github.com/dgraph-io/badger/v4"

	"github.com/troupe-mq/troupe/storage/badger/internal/compat"
)

// ReleaseSealedMappings releases the resident pages of sealed value log files. Badger keeps every file mapped,
// so accessed pages would otherwise count toward the process's RSS. The data stays in the page
// cache. Files that are currently locked are skipped until the next call.
func ReleaseSealedMappings(db *badger.DB) { compat.ForEachSealedMapping(db, releasePages) }

// ReleaseActiveMapping is like ReleaseSealedMappings for the active value log file.
func (a *Advisor) ReleaseActiveMapping(db *badger.DB) {
	compat.WithMapping(db, uint32(a.newest[valueLog]), releasePages)
}
