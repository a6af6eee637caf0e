package remotelog

import (
	"slices"
	"sort"

	"github.com/troupe-mq/troupe/protocol/varint"
)

// Ref identifies a segment or a manifest page and summarizes the records that are reachable from
// it.
type Ref struct {
	Key string `json:"key"`
	// Level is 0 for a segment. A page lists objects of the next lower level.
	Level int   `json:"level,omitempty"`
	Start int64 `json:"start"`
	End   int64 `json:"end"`   // exclusive
	Bytes int64 `json:"bytes"` // total size of the batches
	// IndexBytes is the size of the metadata section and the footer. A page has no other content.
	IndexBytes   int64 `json:"index_bytes"`
	MaxTimestamp int64 `json:"max_timestamp"` // Unix milliseconds; -1 if unknown
	Created      int64 `json:"created"`       // time of the latest segment upload, in Unix milliseconds
	// Digest identifies the content. Readers reject an object that has another digest.
	Digest uint64 `json:"digest,string"`
}

const (
	// PageRefs is the number of references in a manifest page.
	PageRefs = 32
	maxLevel = 12 // PageRefs to the next power exceeds the number of offsets
	// MaxRefs bounds the length of a manifest whose owner applies NextPage before each append.
	MaxRefs = PageRefs * (maxLevel + 1)
)

// Manifest lists objects with contiguous offset ranges in ascending order. Older segments are
// grouped into pages, so its length is logarithmic in the number of segments. Methods never modify
// the receiver.
type Manifest []Ref

// End returns the offset after the last segment, or 0 if m is empty.
func (m Manifest) End() int64 {
	if len(m) == 0 {
		return 0
	}
	return m[len(m)-1].End
}

// Bytes returns the total size of the batches, including any deleted segments that the first page
// still lists.
func (m Manifest) Bytes() (n int64) {
	for _, r := range m {
		n += r.Bytes
	}
	return n
}

// EstimateBytesFrom returns the size of the batches from offset onward, assuming equally sized
// records.
func (m Manifest) EstimateBytesFrom(offset int64) int64 {
	m = m.From(offset)
	if len(m) == 0 || offset <= m[0].Start {
		return m.Bytes()
	}

	first := m[0]
	skippedBytes := float64(first.Bytes) * float64(offset-first.Start) / float64(first.End-first.Start)
	return m.Bytes() - int64(skippedBytes)
}

// From returns the references that end after offset.
func (m Manifest) From(offset int64) Manifest {
	return m[sort.Search(len(m), func(i int) bool { return m[i].End > offset }):]
}

// NextPage returns the references that should be replaced by a page, or nil if no page is due.
func (m Manifest) NextPage() Manifest {
	first := 0
	for i, r := range m {
		if r.Level != m[first].Level {
			first = i
		}
		if i+1-first == PageRefs {
			return m[first : i+1]
		}
	}
	return nil
}

// WithPage returns m with page in place of the references that it lists. Some of them may have been
// removed from the start of m. ok is false if the page does not fit, for example because it was
// already applied.
func (m Manifest) WithPage(page Ref) (updated Manifest, ok bool) {
	first := len(m) - len(m.From(page.Start))
	end := len(m) - len(m.From(page.End))
	fitsRange := first < end && m[first].Start >= page.Start && m[end-1].End == page.End
	if !fitsRange || !m[first:end].allAtLevel(page.Level-1) {
		return m, false
	}
	return slices.Concat(m[:first], Manifest{page}, m[end:]), true
}

func (m Manifest) allAtLevel(level int) bool {
	return !slices.ContainsFunc(m, func(r Ref) bool { return r.Level != level })
}

// PageLoader returns the references in a manifest page.
type PageLoader func(page Ref) (Manifest, error)

// Walk calls visit for each segment that ends after offset from, in order, until visit returns
// false.
func (m Manifest) Walk(from int64, load PageLoader, visit func(segment Ref) bool) error {
	_, err := m.walk(from, load, visit)
	return err
}

func (m Manifest) walk(from int64, load PageLoader, visit func(Ref) bool) (more bool, err error) {
	for _, r := range m.From(from) {
		var children Manifest
		if r.Level == 0 {
			more = visit(r)
		} else if children, err = load(r); err == nil {
			more, err = children.walk(from, load, visit)
		}
		if err != nil || !more {
			return false, err
		}
	}
	return true, nil
}

// Find returns the object that covers offset and has at most the given level.
func (m Manifest) Find(offset int64, level int, load PageLoader) (ref Ref, found bool, err error) {
	for err == nil {
		m = m.From(offset)
		if len(m) == 0 || m[0].Start > offset {
			break
		}
		if m[0].Level <= level {
			return m[0], true, nil
		}
		m, err = load(m[0])
	}
	return Ref{}, false, err
}

// AppendTo appends the encoding of m to b.
func (m Manifest) AppendTo(b []byte) []byte {
	b = varint.Append(b, int64(len(m)))
	for _, r := range m {
		b = append(varint.Append(b, int64(len(r.Key))), r.Key...)
		b = varint.Append(b, int64(r.Level), r.Start, r.End, r.Bytes, r.IndexBytes, r.MaxTimestamp, r.Created)
		b = varint.Append(b, int64(r.Digest))
	}
	return b
}

// DecodeManifest decodes the output of AppendTo at the start of b and returns the remaining bytes.
func DecodeManifest(b []byte) (m Manifest, rest []byte, err error) {
	const minRefBytes = 9 // one byte per field
	d := &varint.Reader{Rest: b}
	for i := range d.Count(minRefBytes) {
		r := Ref{
			Key:          readText(d),
			Level:        int(d.Int()),
			Start:        d.Int(),
			End:          d.Int(),
			Bytes:        d.Int(),
			IndexBytes:   d.Int(),
			MaxTimestamp: d.Int(),
			Created:      d.Int(),
			Digest:       uint64(d.Int()),
		}

		isContiguous := i == 0 || r.Start == m.End()
		if !r.isValid() || !isContiguous || i == MaxRefs {
			return nil, nil, corruptf("manifest reference %d is invalid or not contiguous", i)
		}
		m = append(m, r)
	}

	if d.Failed {
		return nil, nil, corruptf("manifest is truncated")
	}
	return m, d.Rest, nil
}

func (r Ref) isValid() bool {
	validLevel := r.Level >= 0 && r.Level <= maxLevel
	validRange := r.Start >= 0 && r.Start < r.End
	validSizes := r.Bytes >= 0 && r.IndexBytes > footerBytes
	return r.Key != "" && validLevel && validRange && validSizes
}

// EncodePage returns the manifest page that lists children, the result of NextPage. The caller must
// set the Key.
func EncodePage(children Manifest) ([]byte, Ref) {
	object := appendFooter(children.AppendTo(nil), 0, pageMagic)
	page := Ref{
		Level: children[0].Level + 1, Start: children[0].Start, End: children.End(), Bytes: children.Bytes(),
		IndexBytes: int64(len(object)), MaxTimestamp: -1, Digest: digest(object),
	}

	for _, r := range children {
		page.MaxTimestamp = max(page.MaxTimestamp, r.MaxTimestamp)
		page.Created = max(page.Created, r.Created)
	}
	return object, page
}

// ParsePage decodes a manifest page and verifies that it matches its reference.
func ParsePage(page Ref, object []byte) (Manifest, error) {
	section, err := referencedSection(page, object, pageMagic)
	if err != nil {
		return nil, err
	}

	m, rest, err := DecodeManifest(section)
	if err != nil {
		return nil, err
	}

	coversRange := len(m) > 0 && m[0].Start == page.Start && m.End() == page.End
	if len(rest) > 0 || !coversRange || !m.allAtLevel(page.Level-1) {
		return nil, corruptf("page does not cover offsets [%d, %d) at level %d", page.Start, page.End, page.Level)
	}
	return m, nil
}
