// Package txn is the transaction coordinator's pure core: transactional ids and their transactions,
// for one partition of __transaction_state. It is a coordination.Core.
//
// # Nouns
//
//   - A transactional id is a producer's name that outlives its process. The log has one entry for
//     it: the producer id and epoch that speak for it now, and how its transaction stands.
//   - A transaction is open from the first partition that is added (Ongoing) until its end is
//     decided (PrepareCommit, PrepareAbort); it is over once every partition has its marker
//     (CompleteCommit, CompleteAbort).
//   - An Ending is a transaction whose end is decided and committed: what the shell writes markers
//     for. It comes back by Ended.
//   - Version 1 of transactions is what clients spoke before KIP-890: a producer keeps its epoch
//     from one transaction to the next. By version 2 every end of a transaction raises it, so that
//     what was late cannot be taken for the next one's. The version is that of each request, never
//     of the cluster.
//
// # Who owns which state
//
//   - entry is what records say, and is changed by change.Apply only. What is decided makes a new
//     entry of the old one (transitions.go), without looking at anything else.
//   - Coordinator has what no record says: when a transaction is ended by itself (deadlines), who
//     waits for the transaction before to be over (waiting), and what is to be ended.
//
// # Invariants
//
//   - An Ending is handed out only after its decision is committed, and again by every coordinator
//     that takes over, until one has written that the transaction is over.
//   - A transaction is open no longer than its time-out: Expire ends it, however it came to be.
//   - An epoch that was given to somebody is never given to somebody else. 32767 is seen by
//     partitions only, with the marker that ends the last transaction of a producer id.
//   - Everybody who waits is answered, once: when the transaction before is over, when their time
//     is up, or by Abandon.
//
// # Where to start
//
// End in end.go: the table of what is answered to whom. The stories in testdata show a coordinator
// from the outside; script_test.go says how to read them.
package txn
