package validreq

import (
	"math"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// Variant is one valid use of an API. It creates the required broker state and adjusts the default
// request.
type Variant struct {
	Name string // empty for the default variant
	// WantErr is the error that a single-node cluster always returns, or nil if the request
	// succeeds.
	WantErr error

	minVersion, maxVersion int16 // inclusive
	prepare                func(h *Client, r kmsg.Request) error
}

func (v Variant) String() string {
	if v.Name == "" {
		return ""
	}
	return " (" + v.Name + ")"
}

// newVariant returns a variant that applies to all versions.
func newVariant[R kmsg.Request](name string, f func(h *Client, r R) error) Variant {
	return Variant{
		Name:       name,
		maxVersion: math.MaxInt16,
		prepare:    func(h *Client, r kmsg.Request) error { return f(h, r.(R)) },
	}
}

// sinceVersion returns v restricted to version and later.
func (v Variant) sinceVersion(version int16) Variant {
	v.minVersion = version
	return v
}

func (v Variant) expectError(err error) Variant {
	v.WantErr = err
	return v
}

// variantTables lists the variants by API area.
var variantTables = []map[kmsg.Key][]Variant{
	recordVariants, groupVariants, shareVariants, transactionVariants, topicVariants, adminVariants, authVariants,
}

// Variants returns the variants for an API version. An API without table entries uses its default
// request.
func Variants(key kmsg.Key, version int16) (all []Variant) {
	known := false
	for _, table := range variantTables {
		for _, variant := range table[key] {
			known = true
			if variant.minVersion <= version && version <= variant.maxVersion {
				all = append(all, variant)
			}
		}
	}

	if !known {
		return []Variant{{}}
	}
	return all
}
