package files

import "golang.org/x/sys/unix"

// nextHole returns the page-aligned offset of the first hole and the file size, or zeros on
// failure. Without sparse file support, the hole is at the end of the file.
func (p *Prefiller) nextHole() (hole, size int64) {
	fd := int(p.file.Fd())
	var stat unix.Stat_t
	if unix.Fstat(fd, &stat) != nil {
		return 0, 0
	}
	hole, err := unix.Seek(fd, p.hole, unix.SEEK_HOLE)
	if err != nil || hole%pageBytes != 0 {
		return 0, 0
	}
	return hole, stat.Size
}
