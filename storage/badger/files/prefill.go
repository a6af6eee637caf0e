package files

import "os"

// Prefiller makes the pages of the value log into which a large Write is about to go. Badger stores
// to a mapped file full of holes: the kernel then takes a fault for every page, clears the page,
// and reserves its block. Zeros written there before, as one piece, make all pages at once, and
// large folios, which are synced faster; every byte of them is overwritten by the Write, so nothing
// is synced that need not be.
//
// What a hole holds is zeros, so nothing changes by it, if nobody else writes there meanwhile: the
// caller is the store's writer, and Badger rewrites no file meanwhile.
type Prefiller struct {
	advisor *Advisor
	file    *os.File // the newest of the value log, as far as the advisor knows
	hole    int64    // no hole begins before
}

// NewPrefiller makes the pages of the file that an Advisor has found to be the newest.
func NewPrefiller(a *Advisor) *Prefiller { return &Prefiller{advisor: a} }

const (
	pageBytes = 4 << 10
	// prefillBytes is the least a Write must add to the value log to be prepared for: below, faults
	// cost less than system calls. See BenchmarkWrite.
	prefillBytes = 128 << 10
)

var zeros [1 << 20]byte

// Prepare makes the pages for a Write that adds so many bytes to the value log, or a few more, and
// returns about where the last of them will lie that are cold. All that was written before is
// synced. Failures are ignored: Badger meets the same ones, and says so.
func (p *Prefiller) Prepare(bytes, cold int64) Stretch {
	if bytes < prefillBytes || !p.advisor.on || !p.turn() {
		return Stretch{}
	}
	hole, size := p.nextHole()
	// What is written begins somewhere in the page before the hole. The last page may stay partly
	// empty, and is left to the fault.
	end := min((hole-pageBytes+1+bytes)/pageBytes*pageBytes, size/pageBytes*pageBytes)
	border := min((hole+bytes-cold+pageBytes-1)/pageBytes*pageBytes, end)
	// in two pieces, so that no folio has a part of both: the kernel evicts whole ones only
	if p.hole = hole; !p.fill(border) || !p.fill(end) {
		return Stretch{}
	}
	return Stretch{File: uint32(p.advisor.newest[valueLog]), From: border, To: end}
}

// fill writes zeros from the hole up to an offset; false if it could not.
func (p *Prefiller) fill(end int64) bool {
	for p.hole < end {
		n, err := p.file.WriteAt(zeros[:min(end-p.hole, int64(len(zeros)))], p.hole)
		if p.hole += int64(n); err != nil {
			return false
		}
	}
	return true
}

// turn follows Badger to the newest file.
func (p *Prefiller) turn() bool {
	p.Leave()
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

// Leave gives back a file that is not the newest any more: as long as it is open, its space is not
// free when Badger deletes it.
func (p *Prefiller) Leave() {
	if p.file != nil && p.file.Name() != p.advisor.current[valueLog] {
		p.Close()
	}
}

// Close gives back the file.
func (p *Prefiller) Close() {
	if p.file != nil {
		p.file.Close()
		p.file = nil
	}
}

// Prepared tells which file is prepared, "" for none, and that there is no hole before an offset.
func (p *Prefiller) Prepared() (path string, upto int64) {
	if p.file == nil {
		return "", 0
	}
	return p.file.Name(), p.hole
}
