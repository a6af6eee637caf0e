package protocol

// Range of Fetch versions that CheckFetchResponse supports.
const (
	MinCheckedFetchVersion = 7
	MaxCheckedFetchVersion = 13
)

// CheckFetchResponse validates the framing of an untrusted Fetch response body without allocating
// memory. It fails if the fields other than records exceed maxOverhead bytes, because decoding
// expands them by up to DecodeFactor.
func CheckFetchResponse(version int16, body []byte, maxOverhead int) error {
	if version < MinCheckedFetchVersion || version > MaxCheckedFetchVersion {
		return malformedErrorf("unsupported Fetch response version %d", version)
	}

	w := &bodyWalker{reader: reader{b: body}, flexible: version >= firstFlexibleFetchVersion}
	fixedLength := func() int64 { return int64(w.int32()) }
	length := func() int64 { return max(0, w.readLength(w.flexible, fixedLength)) }
	overhead := int64(len(body))

	w.skip(4 + 2 + 4) // throttle time, error code, session ID
	for range w.array() {
		if version >= 13 {
			w.skip(16)
		} else {
			w.skipString()
		}
		for range w.array() {
			w.skip(4 + 2 + 3*8) // partition, error code, high watermark, last stable offset, log start offset
			for aborted := length(); aborted > 0 && w.err == nil; aborted-- {
				w.skip(2 * 8)
				w.skipFlexibleTags()
			}
			if version >= 11 {
				w.skip(4) // preferred read replica
			}

			records := length()
			w.skip(records)
			overhead -= records
			w.skipFlexibleTags()
		}
		w.skipFlexibleTags()
	}

	if w.err == nil && overhead > int64(maxOverhead) {
		return malformedErrorf("Fetch response has %d bytes of metadata, exceeding %d", overhead, maxOverhead)
	}
	return w.err
}
