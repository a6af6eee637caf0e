// Package records writes and reads records: produce and consume. A position is a place in a log as
// users say it; a reading is what consume does without a group.
package records
