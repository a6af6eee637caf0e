package partition

import "github.com/troupe-mq/troupe/protocol/varint"

// Tags of the optional snapshot sections. Each tag is followed by the section's fields. A new
// section may be written only at a new feature level (ADR 14).
const (
	remoteSection  = 2
	importSection  = 3
	untimedSection = 4

	maxSection = untimedSection
)

// writeSections writes the sections that differ from their zero state, in tag order.
func (p *Partition) writeSections(w *varintWriter) {
	if p.remote.Used {
		w.put(remoteSection)
		p.remote.write(w)
	}
	if p.imports != (ImportState{}) {
		w.put(importSection)
		p.imports.write(w)
	}
	if p.untimedEnd > 0 {
		w.put(untimedSection, p.untimedEnd)
	}
}

// readSections decodes the remainder of a snapshot. It returns an error for a newer section, and
// reports malformed input in r.
func (p *Partition) readSections(r *varint.Reader) error {
	for len(r.Rest) > 0 && !r.Failed {
		switch tag := r.Int(); tag {
		case importSection:
			p.imports = readImportState(r)
		case remoteSection:
			p.remote = readRemoteState(r)
		case untimedSection:
			p.untimedEnd = r.Int()
		default:
			if tag > maxSection {
				return errNewerFormat("snapshot section", tag)
			}
			r.Failed = true
		}
	}
	return nil
}
