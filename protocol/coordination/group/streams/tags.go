package streams

import "slices"

// tagValues returns the member's client tag value for each key, or "" for unset tags.
func (m *groupMember) tagValues(keys []string) []string {
	values := make([]string, len(keys))
	for _, t := range m.tags {
		if at := slices.Index(keys, t.Key); at >= 0 {
			values[at] = t.Value
		}
	}
	return values
}

// missingTags returns the keys for which m has no client tag value.
func (m *groupMember) missingTags(keys []string) (missing []string) {
	for i, value := range m.tagValues(keys) {
		if value == "" {
			missing = append(missing, keys[i])
		}
	}
	return missing
}
