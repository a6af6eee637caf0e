// Package archiver moves the records of locally led partitions to the object store, and deletes
// the objects that are no longer needed.
//
// Each node has one Archiver actor, which owns all state. Ticks, leadership changes and the results
// of blocking work arrive as messages. That work runs in tasks, each of which owns its input until
// it sends the result: a job for one partition (upload.go), or a collection (collect.go). The
// archiver has no durable state. A new leader continues from the replicated manifest.
//
// Invariants:
//   - An object is added to the manifest only after its upload succeeded, and only in the epoch in
//     its name.
//   - Uploads start only after a majority of the replicas has read an object from this node's
//     bucket.
//   - Segments, pages and holds are written and deleted only through tiering.Owner.
//   - No segment or page key is written twice.
//   - An idle partition causes no requests after one orphan sweep per leader epoch.
package archiver
