package files

import "os"

// Prefiller allocates value log pages before a large Write. Badger writes to a sparse mapped file,
// so each page would otherwise need its own fault, zeroing and block reservation. Writing zeros
// first allocates all pages together, as large folios that sync faster. The Write overwrites them
// all, so no extra data is synced.
//
// Zeroing a hole is safe only without concurrent writes. The caller must be the store's writer, and
// value log GC must not be running.
type Prefiller struct {
	advisor *Advisor
	file    *os.File // active value log file, according to advisor
	hole    int64    // lower bound on the offset of the first hole
}

// NewPrefiller returns a Prefiller for the active value log file that a tracks.
func NewPrefiller(a *Advisor) *Prefiller { return &Prefiller{advisor: a} }

const (
	pageBytes = 4 << 10
	// minPrefillBytes is the smallest value log write that is prefilled. Below it, page faults are
	// cheaper than system calls. See BenchmarkWrite.
	minPrefillBytes = 128 << 10
)

var zeros [1 << 20]byte

// Prepare allocates pages for a Write that adds at least bytes to the value log. All earlier writes
// must be synced. Errors are ignored, because Badger will encounter and report them.
func (p *Prefiller) Prepare(bytes int64) {
	if bytes < minPrefillBytes || !p.advisor.enabled || !p.openActiveFile() {
		return
	}
	hole, size := p.nextHole()
	// The write starts in the page before the hole. Its last page may be partial and is left to a
	// page fault.
	end := min((hole-pageBytes+1+bytes)/pageBytes*pageBytes, size/pageBytes*pageBytes)
	for p.hole = hole; p.hole < end; {
		n, err := p.file.WriteAt(zeros[:min(end-p.hole, int64(len(zeros)))], p.hole)
		if p.hole += int64(n); err != nil {
			return
		}
	}
}

// openActiveFile opens the active value log file if necessary and reports whether it succeeded.
func (p *Prefiller) openActiveFile() bool {
	p.CloseIfRotated()
	path := p.advisor.current[valueLog]
	switch {
	case p.file != nil:
		return true
	case path == "":
		return false
	}
	file, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return false
	}
	p.file, p.hole = file, 0
	return true
}

// CloseIfRotated closes the file if it is no longer active, so that deleting it frees its space.
func (p *Prefiller) CloseIfRotated() {
	if p.file != nil && p.file.Name() != p.advisor.current[valueLog] {
		p.Close()
	}
}

// Close closes the current file.
func (p *Prefiller) Close() {
	if p.file != nil {
		p.file.Close()
		p.file = nil
	}
}

// Prepared returns the open file's path, or "", and the offset up to which it has no holes.
func (p *Prefiller) Prepared() (path string, upto int64) {
	if p.file == nil {
		return "", 0
	}
	return p.file.Name(), p.hole
}
