// Package coordination provides the write and replay logic shared by all coordinators. A
// coordinator stores client state, such as groups or transactions, in an internal topic and runs
// one state machine per partition.
//
// # Concepts
//
//   - A StateMachine holds the state of one partition; see protocol/coordination/group for an implementation.
//     Its host, actors/coordinator, reads the log, appends its writes and supplies the time.
//   - A key, such as a group ID, identifies the subject of a request and determines its partition.
//   - A Record is a record of the internal topic. A Change is its decoded form.
//   - A Write contains the records of one operation, which are appended atomically.
//   - Uncommitted tracks applied but uncommitted writes and the responses that depend on them.
//   - An Account tracks one state machine's usage of a shared memory Budget.
//
// # Request flow
//
// A state machine evaluates a request against its latest state, including uncommitted changes, and
// passes the resulting records to Writer.Write. Write verifies that each record round-trips through
// the replay decoder, then applies the changes immediately. The host calls TakeWrites at the end of
// the mailbox batch, appends the records and calls Committed when they commit. DeferReply and
// AfterCommit delay a response until all earlier writes for its key are committed.
//
// # Invariants
//
//   - Persisted state changes only in Change.Apply, which Writer calls for both new and replayed
//     records.
//   - A rejected request has no effect. Write is atomic.
//   - Responses, including those to reads, never expose uncommitted state.
//   - Writes commit in creation order.
//   - There is no rollback. After a failed write or loss of leadership, the state machine is
//     abandoned: pending requests fail so that clients retry, and a new instance replays the log.
//   - Every request receives exactly one response, on commit or from Abandon.
//   - A state machine releases all of its memory, at the latest in Abandon.
//
// A state machine is not safe for concurrent use and never reads a clock. Parameters named now are
// in Unix milliseconds.
//
// # Where to start
//
// Read StateMachine and Writer.Write. The tests in actors/coordinator contain a minimal
// implementation.
package coordination
