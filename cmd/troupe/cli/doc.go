// Package cli is what the command line does as a client of a cluster: topics, records, groups,
// settings, transactions, rights. It speaks Kafka's protocol only, and so works on any cluster that
// does; and to a registry of schemas what that speaks.
//
// The commands of a noun, or of a few, are a room below this package; commands puts them together.
// They share a Tool, which holds what their flags say, and run in a Session: a connection, and a
// way to print. Rules that hold for all of them:
//
//   - standard output has the answer alone, a table or valid JSON; all else goes to standard error;
//   - an item that failed is named and makes the exit code 1, whatever became of the others;
//   - what destroys something is a plan until --yes (see Approval);
//   - names and values are others': on a terminal no control character of theirs is printed.
package cli
