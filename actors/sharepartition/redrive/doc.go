// Package redrive writes the records of dead letters again, as a client of any Kafka cluster. It is
// what the command line and the console do that with.
//
// # Nouns
//
//   - An Order says which letters of a share group are meant, how fast they are written, or that
//     they are only counted.
//   - A Span is some offsets of a partition of letters.
//   - A Client carries out orders; an Outcome is what has come of one.
//   - Jobs are orders that go on while nobody waits for them.
//
// # Invariants
//
//   - A letter is done with when its record is known to be written, or to be gone. Nothing is
//     remembered beyond the first that is not.
//   - A letter that cannot be written holds up those behind it in its partition, and no others.
//     An order that begins with it writes none of them.
//   - Whatever the letters say, records are read and written only in topics in which the group
//     has offsets, or that the order names.
//   - Whatever the letters say, an order holds few of them at a time.
package redrive
