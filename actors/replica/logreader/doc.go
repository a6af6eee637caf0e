// Package logreader is how the committed records of a partition are read: at an offset, by time,
// and with what was aborted. A [Log] is what a replica shows of them at a moment; a fetch reads it
// on its own goroutine and enters no mailbox.
//
// # Nouns
//
//	Log      the committed records at a moment: log start, high watermark, and where they are; never
//	         changed
//	Tail     the newest records, in memory, read before the store; the replica's actor adds to it
//	Shared   what the logs of one replica have in common: the newest one, and bookmarks
//	bookmark where a reader stopped, so that its next read need not look for the place
//	anchor   a place that is known: this offset is in that entry
//	search   one look for a time; it takes turns with others, and ends with its client
//
// Start with Log.Read in log.go; walk.go finds places in the store.
package logreader
