// Package apifuzz sends a node what no honest client would: every field of every request of every
// version at its extremes, alone and in pairs, and looks after each that the node lives, answers
// another client in time and keeps to its memory, and in the end that all it took is given back,
// and that the node, started again, reads all that it was made to write.
//
// A request is built from its schema, the types of kmsg, by reflection (fields.go), and one field
// of it, or two, is set to an extreme of its type (values.go) or to an end of what is allowed
// (ends.go). What it is built from is a request that the node would carry out: an extreme in a
// request that is refused anyway tries the door and nothing behind it. So each hostile client has
// an honest half (package honest), which has topics, members of groups, sessions, producers and
// tokens, makes them again when they are broken, and knows the honest ways to ask each API (the
// tables waysOf). A new API is tried without anybody thinking of it;
// TestHonestRequestsAreCarriedOut asks for a way if it needs one.
//
// Behind the requests come connections that send none: some that never finish a large one, and
// more than the node has descriptors for (siege.go).
//
// A Case says what was sent in one line, and Run sends the same in the same order for a seed: that
// is how a finding is replayed.
package apifuzz
