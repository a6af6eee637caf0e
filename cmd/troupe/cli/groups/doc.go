// Package groups implements `troupe group`, which shows members, offsets and lag, and resets or
// deletes offsets, for all group types.
package groups
