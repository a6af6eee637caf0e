// Package registry is the deterministic state machine of the schema registry (ADR 34). Its log is
// the _schemas topic, in the record format of Confluent Schema Registry.
//
// [State.Apply] is the only function that changes a State. [State.Decide] evaluates a [Command] and
// returns the records that implement it. The caller must append them atomically, and only if the
// log still ends where the State does.
//
// # Invariants
//
//   - Within a context, an ID identifies one schema. The highest ID survives permanent deletion and
//     compaction, so no ID is assigned twice.
//   - Replaying the compacted log yields the same state as replaying the whole log.
//   - Stored text never changes, because its GUID is a digest of that text.
//   - Apply compiles nothing: compaction can put a reference after the schema that uses it.
//
// Start with state.go, and then read register.go. Recovery uses origin.go and merge.go.
package registry
