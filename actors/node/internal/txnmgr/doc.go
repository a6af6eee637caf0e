// Package txnmgr is the room of a node that coordinates transactions: the cores of protocol/txn
// beside the replicas of __transaction_state that it leads, and what they need of other nodes.
//
// # Nouns
//
//   - Transactions is the room. It hosts the cores, and asks the coordinator of a transactional id
//     for the partitions that this node leads (Join), wherever that is.
//   - A sender has the leaders of partitions write the markers of transactions whose end is
//     decided. Its marker is one partition that is to learn of one transaction, an ending all of
//     them. transaction.marker.linger.ms optionally batches markers across transactions.
//   - A gatherer makes one question of the joins that one request brings.
//   - Producers hands out producer ids from a block that only this node has.
//
// # Invariants
//
//   - A marker is sent again until it is committed, its partition is gone, or another node
//     coordinates the transaction, which then sends it. One is sent again only when nothing can be
//     left of the question before: by version 1 of transactions one that is late ends the next
//     transaction.
//   - A core hears that a transaction is over when all its markers are committed, and not before.
//   - A partition is taken for gone only by an image that was read after it was missed.
//   - Every Join is answered, once, within a bound.
//
// # Where to start
//
// turned in transactions.go, which takes what a core hands out after its turn.
package txnmgr
