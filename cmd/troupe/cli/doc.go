// Package cli provides the shared infrastructure of the client commands for topics, records,
// groups, configuration, transactions and ACLs. The commands use only the Kafka protocol and the
// schema registry API, so they work with any compatible cluster.
//
// Subpackages implement the commands, and package commands assembles them. Commands share a Tool,
// which holds the common flags, and run in a Session, which provides a client and a printer. All
// commands follow these rules:
//   - Standard output contains only the result, as a table or valid JSON. Diagnostics go to
//     standard error.
//   - Each failed item is reported and causes exit code 1, even if other items succeed.
//   - Destructive operations only print a plan unless --yes is set (see Approval).
//   - Names and values are untrusted, so control characters are escaped on a terminal.
package cli
