package streams

import "slices"

// tagged are what a member has said for some client tags, in their order; "" where it has not.
func (m *worker) tagged(keys []string) []string {
	values := make([]string, len(keys))
	for _, t := range m.tags {
		if at := slices.Index(keys, t.Key); at >= 0 {
			values[at] = t.Value
		}
	}
	return values
}

// without are the tags of which a member has said nothing.
func (m *worker) without(keys []string) (missing []string) {
	for i, value := range m.tagged(keys) {
		if value == "" {
			missing = append(missing, keys[i])
		}
	}
	return missing
}
