package protocol

import "github.com/twmb/franz-go/pkg/kmsg"

// Limits of CheckListResponse. A decoded element needs about 100 bytes, and clients connect to each
// broker.
const (
	maxListElements = 250_000
	maxListBrokers  = 1000
)

// listWalkers skip a response body up to its final tagged fields.
var listWalkers = map[kmsg.Key]func(*listWalker){
	kmsg.Metadata:        (*listWalker).metadata,
	kmsg.OffsetFetch:     (*listWalker).offsetFetch,
	kmsg.ListGroups:      (*listWalker).listGroups,
	kmsg.DescribeACLs:    (*listWalker).describeACLs,
	kmsg.DescribeConfigs: (*listWalker).describeConfigs,
}

// IsListResponse reports whether CheckListResponse supports an API.
func IsListResponse(key kmsg.Key) bool { return listWalkers[key] != nil }

// CheckListResponse validates the framing of an untrusted response and limits its elements and
// tags, which decoding would expand by up to DecodeFactor. frame begins with the response header,
// and key must satisfy IsListResponse.
func CheckListResponse(key kmsg.Key, version int16, frame []byte) error {
	resp := key.Response()
	resp.SetVersion(version)
	body := bodyWalker{reader: reader{b: frame}, flexible: resp.IsFlexible()}
	w := &listWalker{bodyWalker: body, version: version}

	w.skip(4) // correlation ID
	w.skipFlexibleTags()
	listWalkers[key](w)
	w.skipFlexibleTags()
	return w.err
}

type listWalker struct {
	bodyWalker
	version int16
}

func (w *listWalker) length() int64 {
	return max(0, w.readLength(w.flexible, func() int64 { return int64(w.int32()) }))
}

// each walks an array of structures, including their tagged fields.
func (w *listWalker) each(skipElement func()) {
	n := w.length()
	w.elements += n
	if w.elements > maxListElements {
		w.fail("%d array elements exceed the limit of %d", w.elements, maxListElements)
	}

	for ; n > 0 && w.err == nil; n-- {
		skipElement()
		w.skipFlexibleTags()
	}
}

func (w *listWalker) skipSince(version int16, bytes int64) {
	if w.version >= version {
		w.skip(bytes)
	}
}

func (w *listWalker) skipStringSince(version int16) {
	if w.version >= version {
		w.skipString()
	}
}

func (w *listWalker) metadata() {
	w.skipSince(3, 4) // throttle time
	w.each(func() {
		w.skip(4)            // node ID
		w.skipString()       // host
		w.skip(4)            // port
		w.skipStringSince(1) // rack
	})
	if w.elements > maxListBrokers {
		w.fail("%d brokers exceed the limit of %d", w.elements, maxListBrokers)
	}

	w.skipStringSince(2) // cluster ID
	w.skipSince(1, 4)    // controller

	w.each(func() {
		w.skip(2)           // error code
		w.skipString()      // topic
		w.skipSince(10, 16) // topic ID
		w.skipSince(1, 1)   // internal
		w.each(func() {
			w.skip(2 + 4 + 4)      // error code, partition, leader
			w.skipSince(7, 4)      // leader epoch
			w.skip(4 * w.length()) // replicas
			w.skip(4 * w.length()) // ISR
			if w.version >= 5 {
				w.skip(4 * w.length()) // offline replicas
			}
		})
		w.skipSince(8, 4) // authorized operations
	})

	if w.version <= 10 {
		w.skipSince(8, 4) // authorized operations
	}
	w.skipSince(13, 2) // error code
}

func (w *listWalker) offsetFetch() {
	skipGroup := func() {
		w.skipStringSince(8) // group
		w.each(func() {
			if w.version < 10 {
				w.skipString() // topic
			}
			w.skipSince(10, 16) // topic ID
			w.each(func() {
				w.skip(4 + 8)     // partition, offset
				w.skipSince(5, 4) // leader epoch
				w.skipString()    // metadata
				w.skip(2)         // error code
			})
		})
		w.skipSince(2, 2) // error code
	}

	w.skipSince(3, 4) // throttle time
	if w.version >= 8 {
		w.each(skipGroup)
	} else {
		skipGroup()
	}
}

func (w *listWalker) listGroups() {
	w.skipSince(1, 4) // throttle time
	w.skip(2)         // error code
	w.each(func() {
		w.skipString()       // group
		w.skipString()       // protocol type
		w.skipStringSince(4) // state
		w.skipStringSince(5) // type
	})
}

func (w *listWalker) describeACLs() {
	w.skip(4 + 2)  // throttle time, error code
	w.skipString() // error message
	w.each(func() {
		w.skip(1)         // resource type
		w.skipString()    // resource name
		w.skipSince(1, 1) // pattern type
		w.each(func() {
			w.skipString() // principal
			w.skipString() // host
			w.skip(1 + 1)  // operation, permission
		})
	})
}

func (w *listWalker) describeConfigs() {
	skipSetting := func() {
		w.skipString() // name
		w.skipString() // value
		w.skip(1)      // read-only flag, or the source of a synonym
	}

	w.skip(4) // throttle time
	w.each(func() {
		w.skip(2)      // error code
		w.skipString() // error message
		w.skip(1)      // resource type
		w.skipString() // resource name
		w.each(func() {
			skipSetting()
			w.skip(1 + 1) // source, sensitive
			if w.version >= 1 {
				w.each(skipSetting) // synonyms
			}
			w.skipSince(3, 1)    // type
			w.skipStringSince(3) // documentation
		})
	})
}
